namespace KvStore.Storage;

/// <summary>
/// Derives the key counts and the expiry index from the rows of a state machine, which must be added in key order. It
/// allocates no object per row, because it sees every key of a snapshot.
/// </summary>
internal sealed class KeyIndexer
{
    // These sort like their index rows. Keys are added in order, so the offset stands for the key.
    private readonly List<(int Namespace, long ExpiresAtMs, int Offset, int Length)> _expiringKeys = [];
    private readonly ArrayBufferWriter<byte> _keyBytes = new();
    private NamespaceCounts _counts; // Outdated for the current namespace.
    private int _namespace;
    private KeyCounts _countsOfNamespace;

    /// <summary>Whether the expiry index is not needed.</summary>
    public bool CountsOnly { get; init; }

    /// <summary>The counts of all keys that have been added.</summary>
    public NamespaceCounts Counts => _counts.With(_namespace, _countsOfNamespace);

    /// <summary>The number of rows that the next <see cref="WriteIndexRows"/> will write.</summary>
    public int PendingIndexRowCount => _expiringKeys.Count;

    /// <summary>Adds a key or an element, in its stored form.</summary>
    public void Add(ReadOnlySpan<byte> key, ReadOnlySpan<byte> row)
    {
        if (ElementRow.IsElementKey(key))
        {
            return;
        }

        var ns = StoredKey.GetNamespace(key);
        if (ns != _namespace)
        {
            _counts = Counts;
            _namespace = ns;
            _countsOfNamespace = _counts[ns];
        }

        var summary = KeySummary.OfStored(row);
        _countsOfNamespace = _countsOfNamespace.Replace(KeySummary.Missing, summary, KeySize.OfStored(key, row));
        if (summary.NextExpiryMs > 0 && !CountsOnly)
        {
            _expiringKeys.Add((ns, summary.NextExpiryMs, _keyBytes.WrittenCount, key.Length));
            _keyBytes.Write(key);
        }
    }

    /// <summary>Writes the expiry index rows of the keys that were added since the last call, in key order.</summary>
    public void WriteIndexRows(IStorageBatch batch, ColumnFamily family)
    {
        _expiringKeys.Sort();
        foreach (var key in _expiringKeys)
        {
            var storedKey = _keyBytes.WrittenSpan.Slice(key.Offset, key.Length);
            batch.Put(family, ExpiryIndexRow.CreateKey(key.ExpiresAtMs, storedKey), []);
        }

        _expiringKeys.Clear();
        _keyBytes.ResetWrittenCount();
    }
}
