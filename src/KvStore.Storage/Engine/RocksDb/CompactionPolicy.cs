namespace KvStore.Storage;

/// <summary>
/// Decides when a column family holds enough garbage, which is rows that are deleted or overwritten, to be compacted.
/// </summary>
/// <remarks>
/// A compaction can rewrite the whole family, so it must free a tenth of it. While writes continue, RocksDB removes
/// garbage as fast as they create it, so only the garbage that exceeds the writes counts. When space is short, a
/// hundredth is enough.
/// </remarks>
/// <param name="minGarbageBytes">The least garbage that is worth a compaction unless space is short.</param>
/// <param name="minOverwrittenBytes">The same for garbage that writes have made up for, once they have ended.</param>
internal sealed class CompactionPolicy(long minGarbageBytes, long minOverwrittenBytes)
{
    /// <summary>The size of the entries between two checks from which the store is busy.</summary>
    public const int BusyBytes = 256 << 10;

    // One compaction after a series of deletes is cheaper than several during it.
    private const int MaxPostponedChecks = 10;

    // Each memtable with a large value leaves a blob file, however small, which takes a descriptor once it is read.
    private const int MinBlobFileLimit = 1_000;
    private const int BytesPerBlobFile = 4 << 20;

    private long _garbageBytes;
    private long _surplusBytes; // By how much the garbage has outgrown the writes.
    private int _postponedChecks;

    // Since the last compaction. What an earlier process wrote is unknown, and counts as everything.
    private long _writtenBytes = long.MaxValue / 2;

    /// <summary>Records one check, and returns whether a compaction is due.</summary>
    /// <param name="fileBytes">The size of the family's files.</param>
    /// <param name="garbageBytes">The estimated size of all garbage since the last compaction.</param>
    /// <param name="applied">What was applied since the previous check.</param>
    public bool Check(long fileBytes, long garbageBytes, AppliedBytes applied, bool isShortOfSpace)
    {
        garbageBytes = Math.Max(0, garbageBytes); // A wrong estimate must not stop the node.
        var newGarbageBytes = Math.Max(0, garbageBytes - _garbageBytes);
        _garbageBytes = garbageBytes;
        _surplusBytes = Math.Clamp(_surplusBytes + newGarbageBytes - applied.Written, 0, garbageBytes);
        _writtenBytes += applied.Written;
        if (isShortOfSpace)
        {
            // The estimate misses overwritten elements, so any write may have left garbage.
            return fileBytes > 0 && Math.Max(garbageBytes, _writtenBytes / 10) >= fileBytes / 100;
        }

        var threshold = Math.Max(minGarbageBytes, fileBytes / 10);
        var hasOverwritten = applied.Logged < BusyBytes && garbageBytes >= Math.Max(threshold, minOverwrittenBytes);
        if (_surplusBytes < threshold && !hasOverwritten)
        {
            _postponedChecks = 0;
            return false;
        }

        return newGarbageBytes < threshold / 100 || ++_postponedChecks > MaxPostponedChecks;
    }

    /// <summary>Returns whether the blob files have so much garbage, or are so many, that a rewrite is due.</summary>
    /// <remarks>While writes continue, waiting for a third limits the rewriting to two bytes for each freed.</remarks>
    public bool ShouldRewriteBlobs(FamilySize size, long fileCount, bool isBusy, bool isDiskLow)
    {
        var divisor = isDiskLow ? 100 : isBusy ? 3 : 10;
        var threshold = (size.RowBytes + size.BlobGarbageBytes) / divisor;
        return size.BlobGarbageBytes >= Math.Max(threshold, isDiskLow ? 1 : minGarbageBytes)
            || fileCount > MinBlobFileLimit + (size.RowBytes / BytesPerBlobFile);
    }

    /// <summary>Starts over after a compaction of the whole family.</summary>
    public void OnCompacted()
    {
        _garbageBytes = 0;
        _surplusBytes = 0;
        _postponedChecks = 0;
        _writtenBytes = 0;
    }
}
