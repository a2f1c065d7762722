namespace KvStore.Raft;

/// <summary>
/// The output of one step of a <see cref="RaftNode"/>. The driver processes the members in the order in which they are
/// declared, and then calls <see cref="RaftNode.Advance"/>, which clears the lists for reuse.
/// </summary>
/// <param name="Events">The events to log, and to base the driver's own decisions on.</param>
/// <param name="LogChanges">The changes to make to the log, in order. This step's fsync persists them.</param>
/// <param name="FirstIndex">The log's new first index after compaction; null if nothing is compacted.</param>
/// <param name="ProgressUpdates">The entries that followers have acknowledged.</param>
/// <param name="SendRequests">The messages to send before the fsync, so that network and disk work overlap.</param>
/// <param name="NewStoreId">The store's new ID, to persist with the fsync; null if it is unchanged.</param>
/// <param name="HardState">The state to persist with the fsync; null if it is unchanged.</param>
/// <param name="NewlyVisible">The indexes of the entries to make visible to readers after the fsync.</param>
/// <param name="MessagesAfterSync">
/// The messages to send only after the fsync, because they depend on persisted state (the Durability invariant).
/// </param>
public readonly record struct Ready(
    ReadOnlyList<RaftEvent> Events,
    ReadOnlyList<LogChange> LogChanges,
    long? FirstIndex,
    ReadOnlyList<ProgressUpdate> ProgressUpdates,
    ReadOnlyList<SendRequest> SendRequests,
    string? NewStoreId,
    HardState? HardState,
    ReadOnlyList<long> NewlyVisible,
    ReadOnlyList<(string To, Message Message)> MessagesAfterSync);
