namespace KvStore.Storage;

/// <summary>The operations of a <see cref="Transaction"/> that concern limits and eviction.</summary>
public static class EvictionOperations
{
    /// <summary>Returns the limit and the policy of the selected database.</summary>
    public static EvictionGroup GetEvictionGroup(this Transaction txn) =>
        txn.Source.GetEviction(txn.Catalog).GetGroup(txn.Database);

    /// <summary>Changes settings for the whole cluster.</summary>
    /// <param name="changes">Each must be valid.</param>
    public static void SetEviction(this Transaction txn, IEnumerable<(EvictionParameter, string)> changes)
    {
        var settings = txn.Catalog.Eviction.With(changes);
        if (!settings.Encode().SequenceEqual(txn.Catalog.Eviction.Encode()))
        {
            txn.PutCatalog(txn.Catalog.WithEviction(settings));
        }
    }

    /// <summary>
    /// Reads a key like <see cref="Transaction.Read"/>, for a command that uses its value. That counts for LRU and LFU,
    /// and ends the key's idle time.
    /// </summary>
    public static ReadResult Use(this Transaction txn, ReadOnlySpan<byte> key)
    {
        var row = txn.Read(key);
        if (!txn.IsNoTouch)
        {
            txn.Touch(key, exists: row.Value is not null);
        }

        return row;
    }

    /// <summary>Records a use of a key in this node's memory, for its idle time and for eviction.</summary>
    /// <param name="exists">Under LFU a miss counts too, so that a popular key starts with credit.</param>
    public static void Touch(this Transaction txn, ReadOnlySpan<byte> key, bool exists = true)
    {
        if (exists)
        {
            txn.ResetIdleTime(key);
        }

        // A run that has missed the cache is repeated.
        if (TracksAccesses(txn)
            && txn.GetEvictionGroup().Policy is { TracksAccesses: true } policy
            && (exists || policy.IsLfu)
            && !txn.HasCacheMiss)
        {
            var hash = KeyComparer.HashLong(txn.Namespace, key);
            if (txn.Source.Accesses is { } accesses)
            {
                accesses.Record(hash, txn.Source.PartialCache.Entries.Tail.Index, txn.StartTimeMs, policy.IsLfu);
            }
            else
            {
                txn.AccessLog?.Add(hash, policy.IsLfu);
            }
        }
    }

    /// <summary>Returns how often this node has lately seen a key used, from 0 to 255.</summary>
    /// <returns>Null if the transaction reports its uses to another node, which counts them.</returns>
    public static int? GetFrequency(this Transaction txn, ReadOnlySpan<byte> key) =>
        txn is { Source.Accesses: null, AccessLog: not null }
            ? null
            : txn.Source.Accesses?.Find(KeyComparer.HashLong(txn.Namespace, key))?.GetCount(txn.StartTimeMs) ?? 0;

    /// <summary>Measures what the writes so far do to the size of a group, in O(keys).</summary>
    /// <returns>The growth, which is negative if they free space, and the size of the largest written key.</returns>
    public static (long GrowthBytes, long LargestKeyBytes) MeasureWrites(this Transaction txn, EvictionGroup group)
    {
        var (growthBytes, largestKeyBytes) = (0L, 0L);
        var (ns, isInGroup) = (-1, false);
        foreach (ref readonly var write in txn.KeyWrites)
        {
            if (StoredKey.GetNamespace(write.Key.Span) != ns)
            {
                ns = StoredKey.GetNamespace(write.Key.Span);
                isInGroup = txn.Catalog.FindDatabase(ns) is { } database && group.Databases.Contains(database);
            }

            if (isInGroup)
            {
                var bytes = write.Row.IsDeleted ? 0 : KeySize.Of(write.Row) + KeySize.OverheadBytes;
                growthBytes += bytes - (write.Replaced.Exists ? write.ReplacedSize + KeySize.OverheadBytes : 0);
                largestKeyBytes = Math.Max(largestKeyBytes, bytes);
            }
        }

        return (growthBytes, largestKeyBytes);
    }

    /// <summary>Deletes a key with the event <c>evicted</c>, or as expired if it is.</summary>
    /// <param name="row">The key's stored row, from <see cref="Transaction.ReadRow"/>.</param>
    internal static void Evict(this Transaction txn, ReadOnlyMemory<byte> key, in ReadResult row)
    {
        if (txn.Read(key.Span).Value is null)
        {
            txn.DeleteMissing(key, row);
            return;
        }

        txn.DeleteElements(key.Span);
        txn.DeleteRow(key);
        txn.Notify(KeyspaceEventFlags.Evicted, "evicted", key);
        txn.CountEviction();
    }

    private static bool TracksAccesses(Transaction txn) => txn.Source.Accesses is not null || txn.AccessLog is not null;
}
