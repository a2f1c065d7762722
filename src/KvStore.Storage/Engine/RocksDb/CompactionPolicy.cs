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
    /// <summary>The size of the entries between two checks from which writes count as a burst.</summary>
    public const int BurstBytes = 256 << 10;

    // One compaction after a series of deletes is cheaper than several during it.
    private const int MaxPostponedChecks = 10;

    // Each memtable with a large value leaves a blob file, however small, which takes a descriptor once it is read.
    private const int MinBlobFileLimit = 1_000;
    private const int BytesPerBlobFile = 4 << 20;

    // One pass over the blob files copies a quarter of them, or of the free space. Other nodes can share the volume.
    private const int BlobPassDivisor = 4;

    private long _garbageBytes;
    private long _surplusBytes; // By how much the garbage has outgrown the writes.
    private int _postponedChecks;

    // Since the last compaction. What an earlier process wrote is unknown, and counts as everything.
    private long _writtenBytes = long.MaxValue / 2;

    /// <summary>Returns the argument for <see cref="RocksDbDatabase.CollectBlobGarbage"/>; 0 if nothing fits.</summary>
    /// <param name="fileSizes">The size of the live values in each blob file, oldest first.</param>
    /// <param name="spareBytes">The space for the new files. The old ones can stay until the pass ends.</param>
    /// <param name="minPassBytes">The least that a pass copies if there is space.</param>
    public static double PlanBlobPass(List<long> fileSizes, long spareBytes, long minPassBytes)
    {
        var passBytes = Math.Max(fileSizes.Sum() / BlobPassDivisor, minPassBytes);
        var count = Math.Max(1, CountFiles(Math.Min(passBytes, spareBytes / BlobPassDivisor)));

        // RocksDB applies the fraction again in each step of the pass, to the files that exist then. As it frees the
        // oldest, it moves on to as many again.
        var affordableCount = CountFiles(spareBytes);
        count = Math.Min(count, affordableCount == fileSizes.Count ? affordableCount : (affordableCount + 1) / 2);
        return count == 0 ? 0 : count == fileSizes.Count ? 1 : Math.Min(0.5, (count + 0.5) / fileSizes.Count);

        int CountFiles(long maxBytes) => fileSizes.TakeWhile(bytes => (maxBytes -= bytes) >= 0).Count();
    }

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
        var hasOverwritten = applied.Logged < BurstBytes && garbageBytes >= Math.Max(threshold, minOverwrittenBytes);
        if (_surplusBytes < threshold && !hasOverwritten)
        {
            _postponedChecks = 0;
            return false;
        }

        return newGarbageBytes < threshold / 100 || ++_postponedChecks > MaxPostponedChecks;
    }

    /// <summary>Returns whether the blob files have so much garbage, or are so many, that a rewrite is due.</summary>
    /// <remarks>Under load it waits for a third if there is space, and so copies two bytes for each freed.</remarks>
    /// <param name="availableBytes">The free disk space; 0 if it is low. The garbage must not use it up.</param>
    public bool ShouldRewriteBlobs(FamilySize size, long fileCount, bool isInBurst, long availableBytes)
    {
        var fileBytes = size.RowBytes + size.BlobGarbageBytes;
        var threshold = Math.Clamp(availableBytes / BlobPassDivisor, fileBytes / 100, fileBytes / (isInBurst ? 3 : 10));
        return size.BlobGarbageBytes >= Math.Max(threshold, availableBytes == 0 ? 1 : minGarbageBytes)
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
