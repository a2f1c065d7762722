namespace KvStore.Storage;

/// <summary>Which entry each of the newest idempotency keys stands for.</summary>
internal sealed class IdempotencyKeys
{
    private const int MaxCount = 100_000;

    private readonly Dictionary<string, IdempotencyRow> _byKey = new(StringComparer.Ordinal);
    private readonly Queue<IdempotencyRow> _applied = new(); // Ascending by index.

    /// <summary>Those up to *applied*, ascending by index.</summary>
    public IReadOnlyCollection<IdempotencyRow> Applied => _applied;

    /// <summary>The entry that a key stands for; null for none.</summary>
    public IdempotencyRow? Find(string key) => _byKey.GetValueOrDefault(key);

    public void Add(Entry entry)
    {
        if (entry.IdempotencyKey.Length > 0)
        {
            _byKey[entry.IdempotencyKey] = CreateRow(entry);
        }
    }

    /// <summary>Forgets a key, unless another entry has it now.</summary>
    public void Remove(string key, long index)
    {
        if (Find(key)?.Index == index)
        {
            _byKey.Remove(key);
        }
    }

    /// <summary>A row stands with the state now.</summary>
    /// <returns>The row that is too old to be kept; null for none.</returns>
    public IdempotencyRow? Apply(IdempotencyRow row)
    {
        _byKey[row.Key] = row;
        _applied.Enqueue(row);
        if (_applied.Count <= MaxCount)
        {
            return null;
        }

        var oldest = _applied.Dequeue();
        Remove(oldest.Key, oldest.Index);
        return oldest;
    }

    /// <summary>What is kept of an entry.</summary>
    public static IdempotencyRow CreateRow(Entry entry) =>
        new() { Key = entry.IdempotencyKey, Index = entry.Index, Fingerprint = entry.Fingerprint };

    public void Clear()
    {
        _byKey.Clear();
        _applied.Clear();
    }
}
