namespace KvStore.Storage;

/// <summary>The keys of the <see cref="ColumnFamily.Meta"/> column family.</summary>
internal static class MetaRow
{
    public static readonly byte[] OwnerKey = "store"u8.ToArray();
    public static readonly byte[] RestoringKey = "restoring"u8.ToArray(); // Present until a restore has finished.
    public static readonly byte[] HardStateKey = "raft"u8.ToArray();
    public static readonly byte[] TermKeyPrefix = "term/"u8.ToArray(); // Followed by the term's position in the list.
    public static readonly byte[] AppliedIndexKey = "applied"u8.ToArray();
    public static readonly byte[] ApplyIntentKey = "applying"u8.ToArray(); // The last index of the latest ingestion.
    public static readonly byte[] ActiveFamilyKey = "active"u8.ToArray(); // 0 for StateA, 1 for StateB.
    public static readonly byte[] CountsKey = "counts"u8.ToArray(); // An index, then the NamespaceCounts at that index.
    public static readonly byte[] SizesKey = "sizes"u8.ToArray(); // An index, then the namespaces' sizes at that index.
    public static readonly byte[] IdempotencyKeyPrefix = "key/"u8.ToArray(); // Followed by the entry's index.
    public static readonly byte[] ComparisonProgressKey = "comparison"u8.ToArray();

    /// <summary>Reads a row that holds a log index, or returns 0 if it is missing.</summary>
    public static long ReadIndex(IStorageEngine engine, byte[] key) =>
        engine.Get(ColumnFamily.Meta, key) is { } value ? BinaryPrimitives.ReadInt64BigEndian(value) : 0;

    /// <summary>Reads the values of the rows whose keys have a prefix, in key order.</summary>
    public static List<byte[]> ReadAll(IStorageEngine engine, byte[] prefix)
    {
        using var meta = engine.OpenView(ColumnFamily.Meta);
        return [.. meta.Rows(prefix).TakeWhile(row => row.Key.AsSpan().StartsWith(prefix)).Select(row => row.Value)];
    }
}
