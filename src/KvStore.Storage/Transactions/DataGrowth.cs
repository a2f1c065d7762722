namespace KvStore.Storage;

/// <summary>
/// Determines whether a <see cref="Transaction"/> adds data, so that the quota applies to it (Rule 19).
/// </summary>
/// <remarks>It is a mutable structure, to save an allocation per command. Use it in place, and never copy it.</remarks>
public struct DataGrowth
{
    private const int MaxLockBytes = 4 << 10;

    // A long row may have been compressed to almost nothing, so deleting it is not certain to free more than this.
    private const int MaxCertainRowBytes = 256;

    private long _elementGrowthBytes; // An upper bound, because the values of deleted elements are not read.
    private long _uncertainBytes; // What the deleted and replaced rows have beyond MaxCertainRowBytes.
    private long _elementMetadataBytes;
    private bool _hasDeletedElements;

    /// <summary>Whether the writes that are made now add data, like those of <c>SET</c> but not <c>LPOP</c>.</summary>
    public bool IsAddingData { get; set; }

    /// <summary>Whether anything was written while <see cref="IsAddingData"/> was set.</summary>
    public bool HasAddedData { get; set; }

    /// <summary>Takes the place of <see cref="HasAddedData"/> for a script with <c>allow-oom</c>.</summary>
    public bool HasAllowOomData { get; set; }

    /// <summary>Whether the added data includes a function or a script, which no deletion makes up for.</summary>
    public bool HasAddedCode { get; set; }

    /// <summary>Whether a key was moved to another database, which adds no data but grows that database.</summary>
    public bool HasMovedKey { get; set; }

    /// <summary>Whether the transaction has run a script or a function.</summary>
    public bool HasRunScript { get; set; }

    /// <summary>Notes a write to a key or an element.</summary>
    internal void CountWrite() => HasAddedData |= IsAddingData;

    /// <summary>Counts the size of a write to an element.</summary>
    internal void CountElementWrite(int bytes, bool isDeletion)
    {
        _elementGrowthBytes += isDeletion ? -bytes : bytes;
        _hasDeletedElements |= isDeletion && !IsAddingData;
        CountRemovedRow(isDeletion ? bytes : 0);
    }

    /// <summary>Declares that a write replaces an element, so that only the difference counts as growth.</summary>
    internal void CountReplacedElement(in Row row)
    {
        var bytes = ElementRow.PrefixBytes + row.Key.Length + row.Value.Length;
        _elementGrowthBytes -= bytes;
        CountRemovedRow(bytes);
    }

    /// <summary>Notes the size of a key or an element that is deleted or replaced.</summary>
    internal void CountRemovedRow(int bytes) => _uncertainBytes += Math.Max(bytes - MaxCertainRowBytes, 0);

    /// <summary>Counts rows of consumers, pending entries or field TTLs for <see cref="MeasureMetadata"/>.</summary>
    /// <param name="rowCount">The number of added rows; negative for removed ones.</param>
    /// <param name="nameBytes">The size of the names in each row.</param>
    internal void CountMetadata(int rowCount, int nameBytes) =>
        _elementMetadataBytes += rowCount * (KeySize.OverheadBytes + nameBytes);

    /// <summary>Returns whether the writes have added data, and have not deleted more than that.</summary>
    internal readonly bool IsPositive(in EntryBuilder writes) => HasAddedData && !FreesMoreThan(0, writes);

    /// <inheritdoc cref="Transaction.MayGrowData"/>
    internal readonly bool MayBePositive(in EntryBuilder writes) =>
        (HasAddedData || HasAllowOomData) && !FreesMoreThan(_uncertainBytes, writes);

    /// <inheritdoc cref="Transaction.MetadataGrowthBytes"/>
    internal readonly long MeasureMetadata(in EntryBuilder writes)
    {
        var bytes = _elementMetadataBytes;
        foreach (ref readonly var write in writes.Keys)
        {
            var addedRows = CountRows(KeySummary.Of(write.Row)) - CountRows(write.Replaced);
            bytes += addedRows * (KeySize.OverheadBytes + write.Key.Length);
        }

        return bytes;

        // The expiry index repeats the name of a key.
        static int CountRows(KeySummary key) => (key.Exists ? 1 : 0) + (key.NextExpiryMs > 0 ? 1 : 0);
    }

    /// <summary>
    /// Returns whether the writes look like those of a queue's worker: they remove an element, or are a script's and
    /// take or renew a lock.
    /// </summary>
    internal readonly bool IsConsuming(in EntryBuilder writes) =>
        _hasDeletedElements || (HasRunScript && Measure(writes) is { HasExpiry: true, GrowthBytes: <= MaxLockBytes });

    private readonly bool FreesMoreThan(long bytes, in EntryBuilder writes)
    {
        // Elements need no check here, because a change to a collection that survives always writes its key.
        var (deletedKeys, _, growthBytes) = Measure(writes);
        var endsWithDeletionsOnly = deletedKeys == writes.Keys.Length && (writes.DeletesAll || deletedKeys > 0);

        // A transaction that only overwrites does not qualify: its garbage could fill a disk before a compaction.
        var deletesMoreThanItAdds = (_hasDeletedElements || deletedKeys > 0) && -growthBytes > bytes;
        return !HasAddedCode && (endsWithDeletionsOnly || deletesMoreThanItAdds);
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
