namespace KvStore.Storage;

/// <summary>A tree as it was after one log entry.</summary>
/// <param name="Version">
/// A log index up to which the tree contains every change, or 0 if it contains only rows from disk.
/// </param>
internal readonly record struct TreeSnapshot(long Version, RowTree Tree);
