namespace KvStore.Storage;

/// <summary>
/// Determines whether a <see cref="Transaction"/> adds data, so that the quota applies to it (Rule 19).
/// </summary>
/// <remarks>It is a mutable structure, to save an allocation per command. Use it in place, and never copy it.</remarks>
public struct DataGrowth
{
    private const int MaxLockBytes = 4 << 10;

    private long _elementGrowthBytes; // An upper bound, because the values of deleted elements are not read.
    private bool _hasDeletedElements;

    /// <summary>Whether the writes that are made now add data, like those of <c>SET</c> but not <c>LPOP</c>.</summary>
    public bool IsAddingData { get; set; }

    /// <summary>Whether anything was written while <see cref="IsAddingData"/> was set.</summary>
    public bool HasAddedData { get; set; }

    /// <summary>Takes the place of <see cref="HasAddedData"/> for a script with <c>allow-oom</c>.</summary>
    public bool HasAllowOomData { get; set; }

    /// <summary>Whether it adds a function, a script or an index, which no deletion makes up for.</summary>
    public bool HasAddedCode { get; set; }

    /// <summary>Whether a key was moved to another database, which adds no data but grows that database.</summary>
    public bool HasMovedKey { get; set; }

    /// <summary>Whether a key has entered a search index, as it can without a new value or name.</summary>
    public bool HasIndexedKey { get; set; }

    /// <summary>Whether the transaction has run a script or a function.</summary>
    public bool HasRunScript { get; set; }

    /// <summary>Whether a stream has got a consumer, or a consumer a pending entry.</summary>
    internal bool HasAddedDelivery { get; set; }

    /// <summary>Whether a field of a hash has got a TTL where it had none.</summary>
    internal bool HasAddedFieldExpiry { get; set; }

    /// <summary>Notes a write to a key or an element.</summary>
    internal void CountWrite() => HasAddedData |= IsAddingData;

    /// <summary>Counts the size of a write to an element.</summary>
    /// <param name="isIndexRow">Whether it is a row of a search index, whose deletion works off no queue.</param>
    internal void CountElementWrite(int bytes, bool isDeletion, bool isIndexRow)
    {
        _elementGrowthBytes += isDeletion ? -bytes : bytes;
        _hasDeletedElements |= isDeletion && !IsAddingData && !isIndexRow;
    }

    /// <summary>Declares that a write replaces an element, so that only the difference counts as growth.</summary>
    internal void CountReplacedElement(in Row row) =>
        _elementGrowthBytes -= ElementRow.PrefixBytes + row.Key.Length + row.Value.Length;

    /// <summary>Returns whether the writes have added data, and have not deleted more than that.</summary>
    internal readonly bool IsPositive(in EntryBuilder writes) =>
        HasAddedData && Classify(writes) is not (GrowthKind.None or GrowthKind.Draining);

    /// <inheritdoc cref="Transaction.GrowthKind"/>
    internal readonly GrowthKind Classify(in EntryBuilder writes)
    {
        // Elements need no check here, because a change to a collection that survives always writes its key.
        var (deletedKeys, _, growthBytes) = Measure(writes);
        var endsWithDeletionsOnly = deletedKeys == writes.Keys.Length && (writes.DeletesAll || deletedKeys > 0);
        var addsData = HasAddedData || HasAllowOomData;
        var addsAnything = addsData || HasAddedDelivery || HasAddedFieldExpiry || HasIndexedKey || AddsKeyNames(writes);
        if (!addsAnything || (endsWithDeletionsOnly && !HasAddedCode))
        {
            return GrowthKind.None;
        }

        // A transaction that only overwrites does not qualify: its garbage could fill a disk before a compaction.
        var deletesMoreThanItAdds =
            addsData && (_hasDeletedElements || deletedKeys > 0) && growthBytes < 0 && !HasAddedCode;
        var takesJob = !addsData && (_hasDeletedElements || HasAddedDelivery);
        if (deletesMoreThanItAdds || takesJob)
        {
            return GrowthKind.Draining;
        }

        if (IsConsuming(writes))
        {
            return GrowthKind.Working;
        }

        return HasAddedData ? GrowthKind.Ordinary : GrowthKind.Tolerated;
    }

    /// <summary>
    /// Returns whether the writes look like those of a queue's worker: they remove an element, or are a script's and
    /// take or renew a lock.
    /// </summary>
    internal readonly bool IsConsuming(in EntryBuilder writes) =>
        _hasDeletedElements || (HasRunScript && Measure(writes) is { HasExpiry: true, GrowthBytes: <= MaxLockBytes });

    // A deleted name makes up only for the same name in another database. Any other may compress less well.
    private readonly bool AddsKeyNames(in EntryBuilder writes)
    {
        var addedRowsByName = HasMovedKey ? new Dictionary<ReadOnlyMemory<byte>, int>(KeyComparer.Instance) : null;
        foreach (ref readonly var write in writes.Keys)
        {
            var addedRows = CountRows(KeySummary.Of(write.Row)) - CountRows(write.Replaced);
            if (addedRowsByName is not null)
            {
                var name = StoredKey.Decode(write.Key);
                addedRowsByName[name] = addedRowsByName.GetValueOrDefault(name) + addedRows;
            }
            else if (addedRows > 0)
            {
                return true;
            }
        }

        return addedRowsByName is not null && addedRowsByName.Values.Any(static rows => rows > 0);

        // The expiry index repeats the name of a key.
        static int CountRows(KeySummary key) => (key.Exists ? 1 : 0) + (key.NextExpiryMs > 0 ? 1 : 0);
    }

    private readonly (int DeletedKeys, bool HasExpiry, long GrowthBytes) Measure(in EntryBuilder writes)
    {
        var deletedKeys = 0;
        var hasExpiry = false;
        var growthBytes = _elementGrowthBytes - writes.ReplacedBytes;
        foreach (ref readonly var write in writes.Keys)
        {
            deletedKeys += write.Row.IsDeleted ? 1 : 0;
            hasExpiry |= write.Row.ExpiresAtMs > 0; // That of a deletion is negative.
            growthBytes += write.Row.IsDeleted ? 0 : write.Key.Length + write.Row.Value.Length;
        }

        return (deletedKeys, hasExpiry, growthBytes);
    }
}
