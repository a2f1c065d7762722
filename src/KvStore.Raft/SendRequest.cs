namespace KvStore.Raft;

/// <summary>
/// Tells the driver to send a message. The protocol knows indexes and sizes but no data, so for entries and snapshot
/// chunks the driver reads the payload from the store and creates the final message.
/// </summary>
/// <param name="To">The ID of the receiving node.</param>
public abstract record SendRequest(string To)
{
    /// <summary>Sends a message that needs no payload.</summary>
    public sealed record WithoutPayload(string To, Message Message) : SendRequest(To);

    /// <summary>Sends the log entries from the template's first index to its last index.</summary>
    /// <param name="Template">The message without its payload.</param>
    public sealed record Entries(string To, EntriesMessage Template) : SendRequest(To)
    {
        /// <summary>Creates the message to send.</summary>
        /// <param name="payloadBytes">The size of the entries in the log.</param>
        public EntriesMessage CreateMessage(object payload, int payloadBytes) =>
            Template with { Payload = payload, PayloadBytes = payloadBytes };
    }

    /// <summary>
    /// Sends the next chunk of a snapshot. Chunk 0 opens a new snapshot of the state machine. The protocol does not
    /// know how many chunks there are, so the driver ignores requests beyond the last one.
    /// </summary>
    /// <param name="Template">The message without its payload and <see cref="InstallSnapshot.IsLast"/>.</param>
    public sealed record Chunk(string To, InstallSnapshot Template) : SendRequest(To)
    {
        /// <summary>Creates the message to send.</summary>
        public InstallSnapshot CreateMessage(object payload, bool isLast) =>
            Template with { Payload = payload, IsLast = isLast };
    }
}
