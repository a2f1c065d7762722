using System.IO.Compression;
using static KvStore.Storage.RocksDbDatabase;

namespace KvStore.Storage;

/// <summary>
/// Adapts RocksDB's options to the size of the data and to the load. A small database keeps the options with which it
/// was opened, except for the size of its block cache. The project's README gives the reasons. Thread-safe.
/// </summary>
internal sealed class LargeDataTuner : IDisposable
{
    /// <summary>The default of <c>largeBytes</c>.</summary>
    public const long DefaultLargeBytes = 128 << 20;

    /// <summary>A value of this size has a block to itself, so it loses nothing by being compressed alone.</summary>
    public const int MinCompressibleBlobBytes = 4 << 10;

    /// <summary>Whether the quota or the disk is nearly used up.</summary>
    public volatile bool IsShortOfSpace;

    /// <summary>Whether nobody reads the state machine, so that many files in level 0 slow nothing down.</summary>
    public volatile bool IsUnread;

    // For data that hardly compresses. A key with the address of a blob takes about a tenth of this.
    private const int MinIncompressibleBlobBytes = 256;

    // Deflate halves even random hexadecimal digits, which RocksDB's LZ4 leaves as they are.
    private const double CompressibleRatio = 2.2;
    private const int SampleBytes = 16 << 10;
    private const double SampleWeight = 0.25; // In the moving average, so that mixed data does not flip the options.

    // Moving small values to blob files may enlarge the data by this fraction.
    private const int MaxGrowthDivisor = 8;

    // A bulk load logs this fraction of largeBytes in a second, which is 1 MiB by default.
    private const int BulkLoadDivisor = 128;

    private readonly RocksDbDatabase _database;
    private readonly long _largeBytes;
    private readonly Lock _lock = new();
    private readonly PeriodicThread _thread; // Not the reclaimer's, whose compactions can take hours.
    private AppliedBytes _applied; // Since the previous tuning.
    private long _tunedAtMs = Environment.TickCount64;
    private bool _isInBurst;
    private long _measuredSstBytes;
    private long _savedBytes; // What blocks would lose at most if their values were compressed one by one.
    private double? _compressedShare; // The size of the latest writes after compression, from 0 to 1.
    private bool _hasLargeMemtables;
    private int _level0Files = RocksDbOptions.Level0Files;
    private volatile int _minBlobBytes = int.MaxValue;
    private volatile BulkLoad _bulkLoad;

    /// <param name="largeBytes">The size of the state machine from which it is large.</param>
    public LargeDataTuner(RocksDbDatabase database, long largeBytes)
    {
        _database = database;
        _largeBytes = largeBytes;
        _thread = new PeriodicThread("Storage tuner", TuneIfDue);
    }

    /// <inheritdoc cref="IStorageEngine.BulkLoad"/>
    public BulkLoad BulkLoad => _bulkLoad;

    /// <inheritdoc cref="IStorageEngine.MinBlobBytes"/>
    public int MinBlobBytes => _minBlobBytes;

    /// <summary>Whether applies can be seconds apart, so that one quiet interval does not end a burst.</summary>
    public bool MayApplySeldom => (IsUnread || _bulkLoad is BulkLoad.Rows or BulkLoad.Blobs) && !IsShortOfSpace;

    /// <summary>Returns the kind of bulk load that the applies of an interval amount to in a large database.</summary>
    /// <param name="minBytes">What a bulk load logs in such an interval at least.</param>
    public static BulkLoad Classify(AppliedBytes applied, double minBytes) =>
        applied.Logged < minBytes ? BulkLoad.None
        : applied.Blobs > applied.Written / 2 ? BulkLoad.Blobs
        : applied.Written - applied.Replaced >= applied.Logged / 2 ? BulkLoad.Rows
        : BulkLoad.Overwrites;

    /// <inheritdoc cref="IStorageEngine.OnApplied"/>
    public void OnApplied(AppliedBytes bytes)
    {
        lock (_lock)
        {
            _applied += bytes;
        }
    }

    public void Dispose() => _thread.Dispose();

    private void TuneIfDue()
    {
        AppliedBytes applied;
        lock (_lock)
        {
            var wasInBurst = _isInBurst;
            _isInBurst = _applied.Logged >= CompactionPolicy.BurstBytes;
            if (wasInBurst && !_isInBurst && MayApplySeldom)
            {
                return;
            }

            (applied, _applied) = (_applied, default);
        }

        var elapsed = TimeSpan.FromMilliseconds(Environment.TickCount64 - _tunedAtMs);
        _tunedAtMs = Environment.TickCount64;
        Tune(applied, elapsed, IsShortOfSpace);
    }

    // Changes the options that no longer fit. One that fails, as on a full disk, is tried again.
    private void Tune(AppliedBytes applied, TimeSpan elapsed, bool isShortOfSpace)
    {
        var sizes = Array.ConvertAll(States, _database.GetSize);
        var isLarge = sizes.Max(size => size.RowBytes) >= _largeBytes;
        var minLoadBytes = elapsed.TotalSeconds * _largeBytes / BulkLoadDivisor;
        _bulkLoad = isLarge && !isShortOfSpace ? Classify(applied, minLoadBytes) : BulkLoad.None;

        // After a burst, the files are compacted, so that a later reader or a failover finds few.
        var isUnreadBurst = IsUnread && applied.Logged >= CompactionPolicy.BurstBytes && !isShortOfSpace;
        var level0Files = isUnreadBurst || _bulkLoad == BulkLoad.Rows ? RocksDbOptions.LargeLevel0Files
            : _bulkLoad == BulkLoad.Blobs ? RocksDbOptions.LargeLevel0Files / 2
            : RocksDbOptions.Level0Files;
        if (_level0Files != level0Files && _database.TrySetLevel0Files(level0Files))
        {
            _level0Files = level0Files;
        }

        var wantsLargeMemtables = isLarge && !isShortOfSpace;
        if (_hasLargeMemtables != wantsLargeMemtables && _database.TrySetMemtablesLarge(wantsLargeMemtables))
        {
            _hasLargeMemtables = wantsLargeMemtables;
        }

        var sstBytes = sizes.Sum(size => size.SstBytes);
        if (sstBytes != _measuredSstBytes)
        {
            var tables = Array.ConvertAll(States, _database.GetTableProperties);
            _database.FitBlockCache(tables.Sum(table => table.MetadataBytes));
            _savedBytes = tables.Sum(table => table.SavedBytes);
            _measuredSstBytes = sstBytes;
        }

        if (isLarge && (applied.Written > 0 || _compressedShare is null))
        {
            SampleLog();
        }

        TuneBlobs(isLarge, sstBytes, blobBytes: sizes.Sum(size => size.BlobBytes));
    }

    private void TuneBlobs(bool isLarge, long sstBytes, long blobBytes)
    {
        // Without a sample, values stay where they are. Compactions apply the threshold to the older data too.
        var isCompressible = (_compressedShare is { } share ? share <= 1 / CompressibleRatio : blobBytes <= sstBytes)
            || _savedBytes > (sstBytes + blobBytes) / MaxGrowthDivisor;
        var minBytes = !isLarge ? int.MaxValue : isCompressible ? MinCompressibleBlobBytes : MinIncompressibleBlobBytes;
        if (_minBlobBytes != minBytes && _database.TrySetMinBlobBytes(minBytes))
        {
            _minBlobBytes = minBytes;
        }
    }

    // The end of the log has the latest writes with their values, wherever those have gone.
    private void SampleLog()
    {
        var sample = new ArrayBufferWriter<byte>(SampleBytes);
        using (var log = _database.OpenView(ColumnFamily.Log))
        {
            log.VisitAll(isReverse: true, (_, row) =>
            {
                sample.Write(row[..Math.Min(row.Length, SampleBytes - sample.WrittenCount)]);
                return sample.WrittenCount < SampleBytes;
            });
        }

        if (sample.WrittenCount == SampleBytes)
        {
            using var compressed = new MemoryStream();
            using (var deflate = new DeflateStream(compressed, CompressionLevel.Fastest, leaveOpen: true))
            {
                deflate.Write(sample.WrittenSpan);
            }

            var share = (double)compressed.Length / SampleBytes;
            _compressedShare = double.Lerp(_compressedShare ?? share, share, SampleWeight);
        }
    }
}
