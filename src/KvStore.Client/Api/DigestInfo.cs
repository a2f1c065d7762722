namespace KvStore.Client;

/// <summary>
/// The response to <c>GET /replication/digest</c>. Nodes with equal digests at the same log index hold identical data.
/// </summary>
/// <param name="Index">The index of the last entry that the digest reflects.</param>
/// <param name="Count">The number of keys in all databases, including expired keys that await deletion.</param>
/// <param name="Digest">A hash of all keys and values.</param>
public sealed record DigestInfo(long Index, long Count, string Digest);
