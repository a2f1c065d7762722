namespace KvStore.Raft;

/// <summary>The extent of the log that a node finds in its store at startup.</summary>
/// <param name="FirstIndex">The index of the oldest entry; <c>LastIndex + 1</c> if the log is empty.</param>
/// <param name="LastIndex">The index of the last entry.</param>
/// <param name="AppliedIndex">The state machine's applied index. All entries up to it are committed.</param>
/// <param name="TimeMs">The cluster time of the last entry; 0 if there is none.</param>
/// <param name="Batches">The last index and the size of each run of entries that was appended together.</param>
public sealed record LogBounds(
    long FirstIndex, long LastIndex, long AppliedIndex, long TimeMs, IReadOnlyList<(long Last, int Bytes)> Batches);
