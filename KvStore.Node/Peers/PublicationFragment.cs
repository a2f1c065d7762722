namespace KvStore.Node.Peers;

/// <summary>
/// A piece of a large batch of pub/sub frames, or the acknowledgement of such pieces. See
/// <see cref="FragmentedPublications"/>.
/// </summary>
/// <param name="BatchBytes">The length of the whole batch; 0 in an acknowledgement.</param>
/// <param name="AcknowledgedBytes">The size of the pieces that the sender has received since it last said so.</param>
/// <param name="Data">The next bytes of the batch; empty in an acknowledgement.</param>
internal sealed record PublicationFragment(int BatchBytes, int AcknowledgedBytes, ReadOnlyMemory<byte> Data) : Message;
