namespace KvStore.Search;

/// <summary>
/// Adds the keys that existed before an index, or before its latest fields, in steps that are ordinary transactions.
/// </summary>
/// <remarks>
/// A write updates the index whether or not the build has reached its key, and updating a key twice changes nothing.
/// So the build only has to visit each key that nobody writes. The row of its progress has the number of keys that it
/// has passed, as a varint, and then the stored key at which it goes on.
/// </remarks>
public static class IndexBuild
{
    // Large documents can take long and yield few rows. This gives a step of 1 MiB an eighth of a second.
    private const int BytesPerBudgetStep = 8;

    /// <summary>Returns the handler of the next step, or null if no index needs one. This may read the disk.</summary>
    public static Action<Transaction>? FindStep(KeySource logTail, long nowMs)
    {
        if (!logTail.Catalog.Indexes.Any(index => index.IsBuilding))
        {
            return null;
        }

        // This transaction is never validated, so that a step does not conflict with every new key.
        var generation = logTail.Generation;
        var search = new Transaction(logTail);
        search.Begin(nowMs);
        try
        {
            if (search.Catalog.Indexes.FirstOrDefault(index => index.IsBuilding) is not { } found)
            {
                return null;
            }

            var limits = GetLimits(logTail);
            var progress = ReadProgress(IndexRows.OpenForWriting(search, found));
            var keys = FindKeys(search, found, progress.Start, limits.MaxKeysPerStep);
            return txn =>
            {
                // A truncation of the log can bring back keys that the search has not seen.
                if (txn.Source.Generation == generation
                    && txn.Catalog.Indexes.FirstOrDefault(found.Equals) is { } index
                    && ReadProgress(IndexRows.OpenForWriting(txn, index)).Start.Span.SequenceEqual(progress.Start.Span))
                {
                    txn.BeginCommand(addsData: true);
                    Run(txn, index, keys, progress.Count, limits.MaxKeysPerStep, limits.MaxBytesPerStep);
                }
            };
        }
        catch (ExecutionInterruptedException)
        {
            return null; // The log was truncated or replaced meanwhile.
        }
    }

    /// <summary>Adds a new or changed index to the catalog, and starts to build it from its first key.</summary>
    internal static void Start(Transaction txn, StoredIndex index)
    {
        index.IsBuilding = true;
        txn.PutIndex(index);
        var limits = GetLimits(txn.Source);
        var keys = FindKeys(txn, index, start: default, limits.MaxKeysAtOnce);
        if (keys.Count < limits.MaxKeysAtOnce)
        {
            Run(txn, index, keys, passedCount: 0, limits.MaxKeysAtOnce, limits.MaxBytesAtOnce);
        }
        else
        {
            IndexRows.OpenForWriting(txn, index)[IndexTree.Progress].Delete(key: default);
        }
    }

    /// <summary>Estimates how much of an index has been built, from 0 to 1, which only the end reaches.</summary>
    internal static double GetProgress(Transaction txn, StoredIndex index, IndexRows rows) => index.IsBuilding
        ? Math.Min(0.99, (double)ReadProgress(rows).Count / Math.Max(1, txn.Keyspace.RowCount))
        : 1;

    private static IndexBuildLimits GetLimits(KeySource store) => ((IIndexBuilder)store.Indexer!).BuildLimits;

    private static (long Count, ReadOnlyMemory<byte> Start) ReadProgress(IndexRows rows)
    {
        var value = rows[IndexTree.Progress].Find(key: default)?.Value ?? default;
        var offset = 0;
        return (Varint.Read(value.Span, ref offset), value[offset..]);
    }

    // Returns stored keys of any type, even those that have expired.
    private static List<byte[]> FindKeys(Transaction txn, StoredIndex index, ReadOnlyMemory<byte> start, int maxCount)
    {
        var keys = new List<byte[]>();
        var ranges = index.Prefixes.Select(prefix => StoredKey.GetRange(index.Namespace, prefix.Memory)).ToList();
        ranges.Sort((left, right) => left.Start.Span.SequenceCompareTo(right.Start.Span));
        foreach (var range in ranges)
        {
            var rest = start.Span.SequenceCompareTo(range.Start.Span) > 0 ? range with { Start = start } : range;
            foreach (var row in txn.Keyspace.Rows.Scan(rest, limit: maxCount - keys.Count))
            {
                keys.Add(row.Key.ToArray());
            }

            start = keys.Count > 0 ? KeyRange.Successor(keys[^1]) : start; // One prefix can include another.
        }

        return keys;
    }

    /// <param name="maxCount">The limit with which the keys were found. With fewer, they are the last.</param>
    private static void Run(
        Transaction txn, StoredIndex index, List<byte[]> keys, long passedCount, int maxCount, int maxBytes)
    {
        txn.Select(txn.Catalog.FindDatabase(index.Namespace)!.Value);
        var endBytes = txn.Budget.WrittenBytes + maxBytes;
        var endSteps = txn.Budget.Steps + (maxBytes / BytesPerBudgetStep);
        var count = 0;
        while (count < keys.Count && txn.Budget.WrittenBytes < endBytes && txn.Budget.Steps <= endSteps)
        {
            var nextExpiryMs = txn.Clock.NextExpiryMs;
            IndexWriter.Update(txn, index, StoredKey.Decode(keys[count++]), mayHaveStoredRows: true);
            txn.Clock.NextExpiryMs = nextExpiryMs; // The rows of a key are the same once it has expired.
        }

        var progress = IndexRows.OpenForWriting(txn, index)[IndexTree.Progress];
        if (count == keys.Count && count < maxCount)
        {
            progress.Delete(key: default);
            txn.PutIndex(new StoredIndex(index) { IsBuilding = false, BuiltFields = index.GetSchema().Fields.Count });
            return;
        }

        var number = new byte[sizeof(long) + 2];
        var length = 0;
        Varint.Write(number, ref length, passedCount + count);
        progress.Put(key: default, (byte[])[.. number[..length], .. KeyRange.Successor(keys[count - 1])]);
    }
}
