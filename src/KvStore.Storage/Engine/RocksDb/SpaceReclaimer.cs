namespace KvStore.Storage;

/// <summary>
/// Returns the space of deleted and overwritten rows to the file system, on a thread of its own. RocksDB compacts only
/// under the pressure of new writes, so after a large delete a quiet node would otherwise keep that space forever.
/// </summary>
/// <remarks>
/// The garbage is estimated without reading rows: from the sizes that log entries report for replaced keys, from the
/// number of tombstones, and from the size of the files under range tombstones. <see cref="CompactionPolicy"/> decides
/// whether it is worth a compaction. A compaction drops only the keys of values in blob files. RocksDB then knows how
/// much of those files is garbage, and a second step frees it.
/// </remarks>
internal sealed class SpaceReclaimer : IDisposable
{
    /// <summary>Whether the disk itself is short of space. Dead blobs do not count toward the quota.</summary>
    public volatile bool IsDiskLow;

    /// <summary>Returns whether clients keep the node busy.</summary>
    public volatile Func<bool> IsBusy = static () => false;

    // A deleted range of this size is compacted on its own, however large the rest of the database is.
    private const long LargeRangeBytes = 64 << 20;

    // The sizes of the ranges that an earlier process deleted are unknown. A family up to this size is compacted then.
    private const long MaxBytesCompactedAtStart = 1 << 30;

    // RocksDB measures a range without its blobs, so their size is estimated from its first rows. An SST file has
    // about this much for each blob: the end of its key, and its address.
    private const int SampledRows = 4;
    private const int SstBytesPerBlob = 24;

    // While the node is busy, compactions take at most 5 % of the time.
    private const int RestFactor = 20;

    // The next four divide the budget (see DiskUsage.GetBudgetBytes), so that a small volume gets smaller thresholds.
    // The sizes in their comments are those of the full budget, 4 GiB.

    // Garbage below 4 MiB, or below about one write buffer on a small volume, is not worth rewriting files for.
    private const int MinGarbageDivisor = 100;
    private const long MinGarbageBytes = 4 << 20;

    // The garbage of a burst of overwrites is left to RocksDB's regular compactions up to 64 MiB, the size of one file.
    private const int MinOverwrittenDivisor = 64;

    // Shrinking the WAL files takes several fsyncs, so it follows RocksDB's own compactions only if they free 128 MiB.
    private const int LargeDeleteDivisor = 32;

    // A compaction must leave 20 MiB free, because its size is an estimate and the log is written meanwhile.
    private const int FreeMarginDivisor = 200;

    // A delete is large only if it also frees three times what remains, which is three quarters of the data.
    private const int LargeDeleteFactor = 3;

    private readonly RocksDbDatabase _database;
    private readonly LargeDataTuner _tuner;
    private readonly Volume _volume;
    private readonly long _budgetBytes;
    private readonly Garbage[] _families;
    private readonly PeriodicThread _thread;
    private bool _isInBurst;
    private long _restEndsAtMs;
    private bool _hasLargeWalFiles;

    /// <param name="budgetBytes">See <see cref="DiskUsage.GetBudgetBytes"/>.</param>
    public SpaceReclaimer(RocksDbDatabase database, LargeDataTuner tuner, Volume volume, long budgetBytes)
    {
        _database = database;
        _tuner = tuner;
        _volume = volume;
        _budgetBytes = budgetBytes;
        _families = [new(ColumnFamily.StateA, budgetBytes), new(ColumnFamily.StateB, budgetBytes)];
        _thread = new PeriodicThread("Space reclaimer", CheckAll);
    }

    /// <inheritdoc cref="IStorageEngine.OnApplied"/>
    public void OnApplied(ColumnFamily state, AppliedBytes bytes) => _families[state - ColumnFamily.StateA].Add(bytes);

    /// <summary>Records the range tombstones of a committed batch, if it has any. Thread-safe.</summary>
    public void OnRangesDeleted(List<DeletedRange>? ranges)
    {
        for (var i = 0; i < ranges?.Count; i++)
        {
            if (ranges[i].Family is ColumnFamily.StateA or ColumnFamily.StateB)
            {
                _families[ranges[i].Family - ColumnFamily.StateA].Add(ranges[i]);
            }
        }
    }

    /// <summary>Waits for the thread. Call <see cref="RocksDbDatabase.CancelBackgroundWork"/> first.</summary>
    public void Dispose() => _thread.Dispose();

    private void CheckAll()
    {
        var wasInBurst = _isInBurst;
        _isInBurst = (_families[0].NewBytes + _families[1].NewBytes).Logged >= CompactionPolicy.BurstBytes;
        if (wasInBurst && !_isInBurst && _tuner.MayApplySeldom)
        {
            return;
        }

        Array.ForEach(_families, garbage => Check(garbage, _isInBurst));
        if (_hasLargeWalFiles && !_isInBurst)
        {
            _hasLargeWalFiles = false;
            _database.ShrinkWalFiles();
        }
    }

    private void Check(Garbage garbage, bool isInBurst)
    {
        var family = garbage.Family;
        var (applied, ranges, rangeCount) = garbage.TakeChanges();
        garbage.ReplacedBytes += applied.Replaced;
        MeasureRanges(garbage, ranges, rangeCount);
        var hasChanged = rangeCount > 0 || applied.Logged > 0;
        var isShortOfSpace = _tuner.IsShortOfSpace; // A small gain then justifies a compaction.
        if (isShortOfSpace && hasChanged && IsWorthPersisting(family))
        {
            _database.PersistMemtables();
        }

        var size = _database.GetSize(family);
        var fileBytes = size.RowBytes;

        // RocksDB's own compactions can get to the garbage of a large delete first.
        var largeDeleteBytes = Math.Max(LargeDeleteFactor * fileBytes, _budgetBytes / LargeDeleteDivisor);
        _hasLargeWalFiles |= garbage.FileBytes - fileBytes >= largeDeleteBytes;
        garbage.FileBytes = fileBytes;
        if (hasChanged || garbage.TombstoneBytes is null)
        {
            MeasureTombstones(garbage, size);
        }

        // A deleted key counts in both of the first two estimates.
        var garbageBytes = Math.Max(garbage.ReplacedBytes, garbage.TombstoneBytes ?? 0) + garbage.RangeBytes;
        var isDue = garbage.Policy.Check(fileBytes, garbageBytes, applied, isShortOfSpace);
        var isResting = IsBusy() && !isShortOfSpace && Environment.TickCount64 < _restEndsAtMs;
        var rewrittenBytes = (long)(size.SstBytes * (1 - ((double)garbageBytes / Math.Max(1, fileBytes))));
        if ((isDue || garbage.LargeRanges.Count > 0) && !isResting && HasSpaceToRewrite(rewrittenBytes))
        {
            Compact(garbage, isWholeFamily: isDue);
            size = _database.GetSize(family);
        }

        if (size.BlobBytes > 0)
        {
            CheckBlobFiles(garbage, size, isInBurst);
        }
    }

    // It never rests, because RocksDB's own compactions leave this garbage.
    private void CheckBlobFiles(Garbage garbage, FamilySize size, bool isInBurst)
    {
        var family = garbage.Family;
        var fileCount = _database.GetProperty(family, "rocksdb.num-blob-files");
        var availableBytes = _volume.Measure().AvailableBytes;

        // While a snapshot or a backup holds on to the files of an earlier pass, another would only fill the disk.
        if (garbage.Policy.ShouldRewriteBlobs(size, fileCount, isInBurst, IsDiskLow ? 0 : availableBytes)
            && !_database.HasPinnedBlobs(family))
        {
            var stepBytes = _budgetBytes / RocksDbOptions.MaxCompactionDivisor;
            var spareBytes = availableBytes - (_budgetBytes / FreeMarginDivisor) - Math.Min(size.SstBytes, stepBytes);
            var fraction = CompactionPolicy.PlanBlobPass(_database.GetBlobFileSizes(family), spareBytes, stepBytes);
            if (fraction > 0)
            {
                _database.CollectBlobGarbage(family, fraction);
            }
        }
    }

    // The quota counts a memtable at its full size, and persisting it compresses it and drops its garbage. As for
    // a compaction when space is short, a hundredth of the files' size is worth the work.
    private bool IsWorthPersisting(ColumnFamily family)
    {
        var memtableBytes = _database.GetMemtableBytes(family);
        return memtableBytes >= _database.GetSize(family).RowBytes / 100 && HasSpaceToRewrite(memtableBytes);
    }

    // A compaction that fills the disk would stop the node. RocksDB splits a large one into steps of limited size.
    private bool HasSpaceToRewrite(long liveBytes)
    {
        var stepBytes = Math.Clamp(liveBytes, 0, _budgetBytes / RocksDbOptions.MaxCompactionDivisor);
        return _volume.Measure().AvailableBytes > stepBytes + (_budgetBytes / FreeMarginDivisor);
    }

    private void MeasureRanges(Garbage garbage, List<DeletedRange> ranges, long totalCount)
    {
        var smallBytes = 0L;
        var size = ranges.Count > 0 ? _database.GetSize(garbage.Family) : default;
        foreach (var range in ranges)
        {
            var bytes = _database.GetSstBytes(range);
            bytes += bytes > 0 && size.BlobBytes > 0 ? EstimateBlobBytes(range, bytes, size) : 0;
            if (bytes >= LargeRangeBytes)
            {
                garbage.LargeRanges.Add((range, bytes));
                garbage.RangeBytes += bytes;
            }
            else
            {
                smallBytes += bytes;
            }
        }

        garbage.RangeBytes += totalCount == 0 ? 0 : smallBytes / ranges.Count * totalCount;
    }

    // The first rows need not be typical of a whole database, so a range has at least the average share of blobs.
    private long EstimateBlobBytes(DeletedRange range, long sstBytes, FamilySize size)
    {
        var (rowCount, sampledSstBytes, sampledBlobBytes) = (0, 1L, 0L);
        _database.ScanDeleted(range, (_, row) =>
        {
            var isBlob = row.Length >= Math.Min(_tuner.MinBlobBytes, LargeDataTuner.MinCompressibleBlobBytes);
            sampledSstBytes += SstBytesPerBlob + (isBlob ? 0 : row.Length);
            sampledBlobBytes += isBlob ? row.Length : 0;
            return ++rowCount < SampledRows;
        });
        var share = Math.Max((double)sampledBlobBytes / sampledSstBytes, (double)size.BlobBytes / (size.SstBytes + 1));
        return (long)Math.Min(sstBytes * share, size.BlobBytes);
    }

    // Each tombstone is taken to delete a value of average size.
    private void MeasureTombstones(Garbage garbage, FamilySize size)
    {
        var fileBytes = size.RowBytes;
        var (values, tombstones, rangeTombstones, _, _) = _database.GetTableProperties(garbage.Family);
        if (garbage.TombstoneBytes is null && rangeTombstones > 0 && size.SstBytes <= MaxBytesCompactedAtStart)
        {
            // Large ranges can overlap and so exceed the files, and each is subtracted once it is compacted.
            garbage.RangeBytes = Math.Max(garbage.RangeBytes, fileBytes);
        }

        garbage.IdleTombstones = Math.Min(garbage.IdleTombstones, tombstones);
        var share = (double)(tombstones - garbage.IdleTombstones) / Math.Max(1, values);
        garbage.TombstoneBytes = (long)(Math.Min(1, share) * fileBytes);
    }

    private void Compact(Garbage garbage, bool isWholeFamily)
    {
        var startedAtMs = Environment.TickCount64;
        _database.PersistMemtables();
        if (isWholeFamily)
        {
            _database.Compact(garbage.Family);
            garbage.Policy.OnCompacted();
            garbage.ReplacedBytes = 0;
            garbage.TombstoneBytes = 0;
            garbage.RangeBytes = 0;

            // Tombstones of writes that arrived meanwhile are not idle, so their number must stay in the estimate.
            var hasChanged = garbage.NewBytes.Logged > 0;
            garbage.IdleTombstones = hasChanged ? 0 : _database.GetTableProperties(garbage.Family).Tombstones;
        }
        else
        {
            foreach (var (range, bytes) in garbage.LargeRanges)
            {
                _database.Compact(garbage.Family, range);
                garbage.RangeBytes -= bytes;
            }
        }

        garbage.LargeRanges.Clear();
        _hasLargeWalFiles = true;
        var endedAtMs = Environment.TickCount64;
        _restEndsAtMs = endedAtMs + (RestFactor * (endedAtMs - startedAtMs));
    }

    /// <summary>What is known about the garbage in one column family since its last compaction.</summary>
    private sealed class Garbage(ColumnFamily family, long budgetBytes)
    {
        // Of further ranges, only the number is kept.
        private const int MaxQueuedRanges = 10_000;

        private readonly Lock _lock = new();
        private List<DeletedRange> _ranges = [];
        private long _rangeCount;
        private AppliedBytes _applied;

        /// <summary>What was applied since <see cref="TakeChanges"/>.</summary>
        public AppliedBytes NewBytes => _applied;

        public ColumnFamily Family => family;

        public CompactionPolicy Policy { get; } =
            new(Math.Min(MinGarbageBytes, budgetBytes / MinGarbageDivisor), budgetBytes / MinOverwrittenDivisor);

        /// <summary>The size of the family's files at the previous check.</summary>
        public long FileBytes { get; set; }

        /// <summary>The size of the deleted and overwritten keys, before compression.</summary>
        public long ReplacedBytes { get; set; }

        /// <summary>The size of the rows under tombstones; null before the first check.</summary>
        public long? TombstoneBytes { get; set; }

        /// <summary>The tombstones that the last compaction left in place, which delete nothing.</summary>
        public long IdleTombstones { get; set; }

        /// <summary>The size of the rows under range tombstones, including <see cref="LargeRanges"/>.</summary>
        public long RangeBytes { get; set; }

        public List<(DeletedRange Range, long Bytes)> LargeRanges { get; } = [];

        /// <summary>Adds an apply for the next check. Thread-safe.</summary>
        public void Add(AppliedBytes bytes)
        {
            lock (_lock)
            {
                _applied += bytes;
            }
        }

        /// <summary>Queues a range for the next check. Thread-safe.</summary>
        public void Add(DeletedRange range)
        {
            lock (_lock)
            {
                if (++_rangeCount <= MaxQueuedRanges)
                {
                    _ranges.Add(range);
                }
            }
        }

        /// <summary>Returns the applies and ranges since the last call, and how many ranges there were.</summary>
        public (AppliedBytes Applied, List<DeletedRange> Ranges, long RangeCount) TakeChanges()
        {
            lock (_lock)
            {
                var changes = (_applied, _ranges, _rangeCount);
                _applied = default;
                _ranges = [];
                _rangeCount = 0;
                return changes;
            }
        }
    }
}
