using System.IO.Compression;
using static KvStore.Storage.RocksDbDatabase;

namespace KvStore.Storage;

/// <summary>
/// Adapts RocksDB's options to the size of the data and to the load. A small database keeps the options with which it
/// was opened, except for the size of its block cache. docs/architecture.md gives the reasons.
/// </summary>
/// <param name="largeBytes">The size of the state machine from which it is large.</param>
internal sealed class LargeDataTuner(RocksDbDatabase database, long largeBytes)
{
    /// <summary>The default of <c>largeBytes</c>.</summary>
    public const long DefaultLargeBytes = 128 << 20;

    // A value of this size has a block to itself anyway, so it loses nothing by being compressed on its own.
    private const int MinCompressibleBlobBytes = 4 << 10;

    // For data that hardly compresses. A key with the address of a blob takes about a tenth of this.
    private const int MinIncompressibleBlobBytes = 256;

    // Deflate halves even random hexadecimal digits, which RocksDB's LZ4 leaves as they are.
    private const double CompressibleRatio = 2.2;
    private const int SampleBytes = 16 << 10;
    private const double SampleWeight = 0.25; // In the moving average, so that mixed data does not flip the options.

    // Moving small values to blob files may enlarge the data by this fraction.
    private const int MaxGrowthDivisor = 8;

    // A bulk load logs this fraction of largeBytes in a second, which is 2 MiB by default.
    private const int BulkLoadDivisor = 64;

    private long _measuredSstBytes;
    private long _savedBytes; // What blocks would lose at most if their values were compressed one by one.
    private double? _compressedShare; // The size of the latest writes after compression, from 0 to 1.
    private bool _hasLargeMemtables;
    private int _level0Files = RocksDbOptions.Level0Files;
    private volatile int _minBlobBytes = int.MaxValue;
    private volatile BulkLoad _bulkLoad;

    /// <inheritdoc cref="IStorageEngine.BulkLoad"/>
    public BulkLoad BulkLoad => _bulkLoad;

    /// <inheritdoc cref="IStorageEngine.MinBlobBytes"/>
    public int MinBlobBytes => _minBlobBytes;

    /// <summary>Changes the options that no longer fit. One that fails, as on a full disk, is tried again.</summary>
    /// <param name="applied">What was applied since the previous call.</param>
    /// <param name="elapsed">The time since then.</param>
    /// <param name="isUnread">See <see cref="IStorageEngine.SetUnread"/>.</param>
    public void Tune(AppliedBytes applied, TimeSpan elapsed, bool isUnread, bool isShortOfSpace)
    {
        var sizes = Array.ConvertAll(States, database.GetSize);
        var isLarge = sizes.Max(size => size.RowBytes) >= largeBytes;
        var isFast = applied.Logged >= elapsed.TotalSeconds * largeBytes / BulkLoadDivisor;
        _bulkLoad = !isLarge || !isFast || isShortOfSpace ? BulkLoad.None
            : applied.Blobs > applied.Written / 2 ? BulkLoad.Blobs
            : BulkLoad.Rows;

        // After a burst, the files are compacted, so that a later reader or a failover finds few.
        var isUnreadBurst = isUnread && applied.Logged >= CompactionPolicy.BusyBytes && !isShortOfSpace;
        var level0Files = isUnreadBurst || _bulkLoad == BulkLoad.Rows ? RocksDbOptions.LargeLevel0Files
            : _bulkLoad == BulkLoad.Blobs ? RocksDbOptions.LargeLevel0Files / 2
            : RocksDbOptions.Level0Files;
        if (_level0Files != level0Files && database.TrySetLevel0Files(level0Files))
        {
            _level0Files = level0Files;
        }

        var wantsLargeMemtables = isLarge && !isShortOfSpace;
        if (_hasLargeMemtables != wantsLargeMemtables && database.TrySetMemtablesLarge(wantsLargeMemtables))
        {
            _hasLargeMemtables = wantsLargeMemtables;
        }

        var sstBytes = sizes.Sum(size => size.SstBytes);
        if (sstBytes != _measuredSstBytes)
        {
            var tables = Array.ConvertAll(States, database.GetTableProperties);
            database.FitBlockCache(tables.Sum(table => table.MetadataBytes));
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
        if (_minBlobBytes != minBytes && database.TrySetMinBlobBytes(minBytes))
        {
            _minBlobBytes = minBytes;
        }
    }

    // The end of the log has the latest writes with their values, wherever those have gone.
    private void SampleLog()
    {
        var sample = new ArrayBufferWriter<byte>(SampleBytes);
        using (var log = database.OpenView(ColumnFamily.Log))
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
