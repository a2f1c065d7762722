using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>The change of one key that a watcher receives.</summary>
/// <param name="RowNumber">Its position among <see cref="WatchedEntry.Rows"/>.</param>
/// <param name="Result">The new value, which is null for a deletion.</param>
internal readonly record struct WatchedChange(int RowNumber, ReadOnlyMemory<byte> Key, ReadResult Result);
