namespace KvStore.Storage;

/// <summary>
/// Reads every key of a state machine at one index, to find out by how much the sizes of its namespaces are off. That
/// is needed once, for data that a build before format 6 has written. Entries are applied meanwhile.
/// </summary>
/// <param name="disk">A snapshot of the storage engine, which <see cref="Run"/> disposes.</param>
/// <param name="assumed">The counts of that snapshot, with the wrong sizes.</param>
internal sealed class SizeMeasurement(IStorageReader disk, ColumnFamily family, NamespaceCounts assumed)
{
    // An open iterator keeps memtables and deleted files alive, and a closing store waits for it.
    private const int BatchBytes = 4 << 20;

    private readonly KeyIndexer _indexer = new() { CountsOnly = true };
    private volatile bool _isComplete;

    /// <summary>Whether <see cref="Correct"/> can be called. Thread-safe.</summary>
    public bool IsComplete => _isComplete;

    /// <summary>Reads the keys, on any thread.</summary>
    public void Run()
    {
        using var reader = disk;
        var (start, end) = TreeId.Keys.ToStoredRange(KeyRange.All);
        try
        {
            while (KeyRange.IsBefore(start, end))
            {
                start = ReadBatch(start, end) ?? end;
            }

            _isComplete = true;
        }
        catch (CorruptionException)
        {
            // The store has reported the damage, and the snapshot that replaces it comes with its sizes.
        }
    }

    /// <summary>Returns the right counts for that index, or for a later one unless all keys were deleted.</summary>
    public NamespaceCounts Correct(NamespaceCounts counts) => counts.CorrectSizes(assumed, _indexer.Counts);

    // Returns the key at which to go on, or null at the end.
    private byte[]? ReadBatch(byte[] start, byte[] end)
    {
        byte[]? next = null;
        var bytes = 0L;
        disk.Scan(family, start, end, isReverse: false, cacheOnly: false, (key, row) =>
        {
            if (bytes >= BatchBytes)
            {
                next = key.ToArray();
                return false;
            }

            _indexer.Add(key, row);
            bytes += key.Length + row.Length;
            return true;
        });
        return next;
    }
}
