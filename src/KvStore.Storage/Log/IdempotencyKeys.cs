namespace KvStore.Storage;

/// <summary>
/// Maps idempotency keys to the log entries that used them, so that a retried request is not written twice. The table
/// covers all unapplied entries and the most recent applied ones. Only the replication loop uses it.
/// </summary>
public sealed class IdempotencyKeys
{
    private const int MaxAppliedCount = 100_000;

    private readonly Dictionary<string, IdempotencyRow> _byKey = new(StringComparer.Ordinal);
    private readonly Queue<IdempotencyRow> _applied = new();

    /// <summary>Creates the row that outlives an entry once the log is compacted.</summary>
    internal static IdempotencyRow CreateRow(Entry entry) =>
        new() { Key = entry.IdempotencyKey, Index = entry.Index, Fingerprint = entry.Fingerprint };

    /// <summary>Returns the row for an idempotency key, or null if the key is unknown.</summary>
    public IdempotencyRow? Find(string key) => _byKey.GetValueOrDefault(key);

    /// <summary>Copies the retained rows of applied entries, in ascending index order.</summary>
    /// <param name="appliedIndex">Excludes the rows that an apply in progress has already added.</param>
    internal List<IdempotencyRow> CopyApplied(long appliedIndex) =>
        [.. _applied.Where(row => row.Index <= appliedIndex)];

    /// <summary>Records the idempotency key of a newly appended entry, if it has one.</summary>
    internal void Add(Entry entry)
    {
        if (entry.IdempotencyKey.Length > 0)
        {
            _byKey[entry.IdempotencyKey] = CreateRow(entry);
        }
    }

    /// <summary>Removes a key if it still refers to the entry at <paramref name="index"/>.</summary>
    internal void Remove(string key, long index)
    {
        if (Find(key)?.Index == index)
        {
            _byKey.Remove(key);
        }
    }

    /// <summary>Reads the rows of the applied entries at startup.</summary>
    internal void Load(IStorageEngine engine) =>
        MetaRow.ReadAll(engine, MetaRow.IdempotencyKeyPrefix)
            .ForEach(row => Apply(batch: null, IdempotencyRow.Parser.ParseFrom(row)));

    /// <summary>
    /// Stores the row of an entry that a batch applies, and deletes the oldest row if that makes room.
    /// </summary>
    /// <param name="batch">Null for a row that is already stored.</param>
    internal void Apply(IStorageBatch? batch, IdempotencyRow row)
    {
        batch?.Put(ColumnFamily.Meta, CreateRowKey(row), row.ToByteArray());
        _byKey[row.Key] = row;
        _applied.Enqueue(row);
        if (_applied.Count > MaxAppliedCount)
        {
            var oldest = _applied.Dequeue();
            Remove(oldest.Key, oldest.Index);
            batch?.Delete(ColumnFamily.Meta, CreateRowKey(oldest));
        }
    }

    /// <summary>Replaces all keys with those of a snapshot.</summary>
    internal void Replace(IStorageBatch batch, List<IdempotencyRow> rows)
    {
        batch.DeleteRange(ColumnFamily.Meta, MetaRow.IdempotencyKeyPrefix, [.. MetaRow.IdempotencyKeyPrefix, 0xFF]);
        _byKey.Clear();
        _applied.Clear();
        rows.ForEach(row => Apply(batch, row));
    }

    private static byte[] CreateRowKey(IdempotencyRow row) => BigEndian.Encode(row.Index, MetaRow.IdempotencyKeyPrefix);
}
