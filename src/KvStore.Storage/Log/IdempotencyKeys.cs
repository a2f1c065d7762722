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
    private readonly Queue<IdempotencyRow> _moved = new(); // Another shard's old rows must not displace recent ones.

    /// <summary>Creates the rows that outlive an entry once the log is compacted.</summary>
    internal static IdempotencyRow[] CreateRows(Entry entry)
    {
        if (entry.IdempotencyKey.Length == 0)
        {
            return entry.MovedIdempotency.IsEmpty ? [] : CreateMovedRows(entry);
        }

        var row = new IdempotencyRow
        {
            Key = entry.IdempotencyKey,
            Index = entry.Index,
            Fingerprint = entry.Fingerprint,
        };
        if (entry.KeyCount > 0)
        {
            row.Slot = HashSlot.OfStored(entry.GetRow(0).Key.Span);
        }

        return [row];
    }

    /// <summary>Returns the row for an idempotency key, or null if the key is unknown.</summary>
    public IdempotencyRow? Find(string key) => _byKey.GetValueOrDefault(key);

    /// <summary>Copies all rows, in no particular order.</summary>
    public IdempotencyRow[] CopyAll() => [.. _byKey.Values];

    /// <summary>Takes the known keys out of an <see cref="Entry.MovedIdempotency"/>, to keep their entries.</summary>
    public ByteString RemoveKnown(ByteString moved) => new IdempotencyRowList
    {
        Rows = { IdempotencyRowList.Parser.ParseFrom(moved).Rows.Where(row => Find(row.Key) is null) },
    }.ToByteString();

    /// <summary>Copies the retained rows of applied entries, oldest first, and then those of other shards.</summary>
    /// <param name="appliedIndex">Excludes the rows that an apply in progress has already added.</param>
    internal List<IdempotencyRow> CopyApplied(long appliedIndex) =>
        [.. _applied.Concat(_moved).Where(row => row.Index <= appliedIndex)];

    /// <summary>Records the idempotency keys of a newly appended entry.</summary>
    internal void Add(Entry entry)
    {
        foreach (var row in CreateRows(entry))
        {
            _byKey[row.Key] = row;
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
        var queue = row.IsMoved ? _moved : _applied;
        queue.Enqueue(row);
        if (queue.Count > MaxAppliedCount)
        {
            var oldest = queue.Dequeue();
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
        _moved.Clear();
        rows.ForEach(row => Apply(batch, row));
    }

    private static IdempotencyRow[] CreateMovedRows(Entry entry) =>
    [
        .. IdempotencyRowList.Parser.ParseFrom(entry.MovedIdempotency).Rows
            .Select(row => new IdempotencyRow(row) { Index = entry.Index, IsMoved = true }),
    ];

    private static byte[] CreateRowKey(IdempotencyRow row) => BigEndian.Encode(
        row.Index, MetaRow.IdempotencyKeyPrefix, after: row.IsMoved ? Encoding.UTF8.GetBytes(row.Key) : []);
}
