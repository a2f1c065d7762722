namespace KvStore.Storage;

/// <summary>The keys in [<paramref name="Start"/>, <paramref name="End"/>) that one range tombstone deletes.</summary>
internal sealed record DeletedRange(ColumnFamily Family, byte[] Start, byte[] End);
