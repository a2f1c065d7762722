using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;
using static KvStore.Storage.RocksDbNative;

namespace KvStore.Storage;

/// <summary>The production storage engine: one RocksDB database in one directory.</summary>
/// <remarks>
/// The database is reference-counted. Reads that are in progress when the engine is disposed keep it open until they
/// finish, and later reads throw <see cref="StorageException"/>.
/// </remarks>
internal sealed unsafe class RocksDbEngine : IStorageEngine
{
    private const int BlockCacheTier = 1; // RocksDB's kBlockCacheTier: read only from memtables and the block cache.

    // A cache-only scan gives up after this many consecutive deleted rows, because it must be quick.
    private const int MaxSkippedRowsInline = 5_000;

    // These native objects are immutable after the static constructor and live as long as the process.
    private static readonly nint IngestOptions = rocksdb_ingestexternalfileoptions_create();
    private static readonly nint ReadOptions = rocksdb_readoptions_create();
    private static readonly nint CacheOnlyReadOptions = rocksdb_readoptions_create();

    private readonly RocksDbDatabase _database;
    private readonly Volume _volume;
    private readonly LargeDataTuner _tuner;
    private readonly SpaceReclaimer? _reclaimer; // Null if the database is damaged.
    private readonly string _ingestDirectory; // Where SST files are built before ingestion.

    // Holds the sequence number of the last synced write. In a recycled WAL file, a corrupt record looks like the torn
    // tail that a crash leaves, and RocksDB silently drops everything after either. Only unacknowledged writes may be
    // lost (Durability), so the recovered sequence number is checked against this one at startup.
    private readonly SafeFileHandle _syncedSequenceFile;

    // An ingestion can advance the sequence number without the WAL, and would then hide the loss of earlier writes from
    // that check. A synced write after it closes the gap.
    private bool _mustSyncNextWrite;

    private long _commitCount;
    private long _pendingCommitNumber;
    private volatile bool _isDisposed;

    static RocksDbEngine()
    {
        rocksdb_ingestexternalfileoptions_set_move_files(IngestOptions, 1);
        rocksdb_readoptions_set_read_tier(CacheOnlyReadOptions, BlockCacheTier);
    }

    /// <summary>Opens the database in <paramref name="directory"/>, or creates it if there is none.</summary>
    /// <param name="cacheBytes">The size of the node's cache, of which the engine takes a part.</param>
    /// <param name="isDamaged">
    /// Whether to turn compactions off. RocksDB refuses all writes once a compaction has met corrupt data.
    /// </param>
    /// <param name="quotaBytes">The node's quota, to which a small database scales its files; null for none.</param>
    /// <param name="largeBytes">See <see cref="LargeDataTuner"/>. Tests lower it.</param>
    /// <exception cref="CorruptionException">The database is corrupt, or the disk cannot read it.</exception>
    /// <exception cref="DiskFullException">There is no room for the files that opening creates.</exception>
    /// <exception cref="DatabaseLockedException">The database is open in another process.</exception>
    /// <exception cref="IOException">The directory cannot be used.</exception>
    /// <exception cref="UnauthorizedAccessException">The process has no access to the directory.</exception>
    public RocksDbEngine(
        string directory,
        long cacheBytes = 256 << 20,
        bool isDamaged = false,
        long? quotaBytes = null,
        long largeBytes = LargeDataTuner.DefaultLargeBytes)
    {
        _ingestDirectory = Path.Combine(directory, "incoming");
        Directory.CreateDirectory(_ingestDirectory);
        var syncedSequence = 0L;
        try
        {
            RocksDbManifest.ThrowIfLengthIsCorrupt(directory);
            _syncedSequenceFile = File.OpenHandle(
                Path.Combine(directory, "synced"), FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.ReadWrite);
            RandomAccess.Read(_syncedSequenceFile, MemoryMarshal.AsBytes(new Span<long>(ref syncedSequence)), 0);
        }
        catch (IOException e) when (CorruptionException.IsCauseOf(e))
        {
            _syncedSequenceFile?.Dispose();
            throw new CorruptionException($"The database in '{directory}' cannot be read: {e.Message}", e);
        }

        _volume = new Volume(directory);
        var budgetBytes = DiskUsage.GetBudgetBytes(_volume.Measure().CapacityBytes, quotaBytes);
        try
        {
            _database = new RocksDbDatabase(directory, cacheBytes, budgetBytes, isDamaged);
        }
        catch (StorageException e)
        {
            _syncedSequenceFile.Dispose();
            if (e is DiskFullException)
            {
                DeleteIncomingFiles(); // They may be what has filled the disk.
            }

            throw;
        }

        try
        {
            if (rocksdb_get_latest_sequence_number(_database.Handle) < syncedSequence)
            {
                throw new CorruptionException(
                    $"The database in '{directory}' is corrupt: synced writes are missing from its write-ahead log.");
            }

            DeleteIncomingFiles();
        }
        catch
        {
            _database.Dispose();
            _syncedSequenceFile.Dispose();
            throw;
        }

        _tuner = new LargeDataTuner(_database, largeBytes);
        _reclaimer = isDamaged ? null : new SpaceReclaimer(_database, _tuner, _volume, budgetBytes);

        // A crash has left these before their ingestion. Before RocksDB takes its lock, they could be a running node's.
        void DeleteIncomingFiles() => Array.ForEach(Directory.GetFiles(_ingestDirectory), File.Delete);
    }

    public Action<CorruptionException>? OnCorruption { set => _database.OnCorruption = value; }

    public Task Closed => _database.Closed;

    public int SyncsPerIngestion => 4; // The manifest, the file, its directory, and the manifest again.

    public long PendingCommitNumber => Volatile.Read(ref _pendingCommitNumber);

    public BulkLoad BulkLoad => _tuner.BulkLoad;

    public int MinBlobBytes => _tuner.MinBlobBytes;

    public EngineMemory MeasureMemory() => _database.MeasureMemory();

    public DiskUsage? MeasureDisk(ColumnFamily state)
    {
        var (capacityBytes, availableBytes) = _volume.Measure();
        var size = _database.GetSize(state);
        var stateBytes = size.RowBytes + _database.GetMemtableBytes(state);
        return new DiskUsage(capacityBytes, availableBytes, stateBytes) { BlobBytes = size.BlobBytes };
    }

    public void OnApplied(ColumnFamily state, AppliedBytes bytes)
    {
        _tuner.OnApplied(bytes);
        _reclaimer?.OnApplied(state, bytes);
    }

    public void SetShortOfSpace(bool isNearQuota, bool isDiskLow)
    {
        _tuner.IsShortOfSpace = isNearQuota || isDiskLow;
        _reclaimer?.IsDiskLow = isDiskLow;
    }

    public void ObserveLoad(Func<bool> isBusy) => _reclaimer?.IsBusy = isBusy;

    public void SetUnread(bool isUnread) => _tuner.IsUnread = isUnread;

    public IReadOnlyList<LiveFile> ListFiles(bool persistMemtables) => _database.ListFiles(persistMemtables);

    public byte[]? Get(ColumnFamily family, ReadOnlySpan<byte> key)
    {
        _database.ThrowIfReadFailed(GetCore(family, key, ReadOptions, out var value));
        return value;
    }

    public byte[]?[] GetMany(ColumnFamily family, IReadOnlyList<ReadOnlyMemory<byte>> keys)
    {
        // A load of new keys needs only the Bloom filters. The first keys show whether the disk is needed.
        const int SampleKeys = 3;
        var uncachedCount = keys.Take(SampleKeys).Count(key => !TryGet(family, key.Span, out _));
        return new RocksDbMultiGet(_database, ReadOptions, family, keys).Run(uncachedCount > SampleKeys / 2);
    }

    public bool TryGet(ColumnFamily family, ReadOnlySpan<byte> key, out byte[]? value)
    {
        var error = GetCore(family, key, CacheOnlyReadOptions, out value);
        rocksdb_free(error); // RocksDB reports a cache miss as an "incomplete" error.
        return error == 0;
    }

    public IStorageView OpenView(ColumnFamily family) => _database.OpenView(family);

    public void Scan(ColumnFamily family, byte[] start, byte[] end, bool isReverse, bool cacheOnly, RowVisitor visit)
    {
        // An iterator reads a block of every file. For a range of one key, the Bloom filters rule most of them out.
        if (end is not [.., 0] || !end.AsSpan(..^1).SequenceEqual(start))
        {
            ScanCore(snapshot: 0, family, start, end, isReverse, cacheOnly, visit);
        }
        else if ((cacheOnly ? GetCached() : Get(family, start)) is { } value)
        {
            visit(start, value);
        }

        byte[]? GetCached() => TryGet(family, start, out var cached)
            ? cached
            : throw new ExecutionInterruptedException(Interruption.NeedsDisk);
    }

    public IStorageReader OpenReader() => new SnapshotRowReader(this, _database.AcquireLease());

    public IStorageBatch CreateBatch() => _database.CreateBatch();

    public IStorageBatch CreateSortedBatch(ColumnFamily family, byte splitAt, bool isSnapshot = false) =>
        new RocksDbSstBatch(_database, family, splitAt, _ingestDirectory, isSnapshot);

    public void Commit(IStorageBatch batch, bool sync)
    {
        _commitCount++;
        Volatile.Write(ref _pendingCommitNumber, _commitCount);
        try
        {
            if (batch is RocksDbSstBatch sstBatch)
            {
                Ingest(sstBatch);
            }
            else
            {
                Write((RocksDbWriteBatch)batch, sync || _mustSyncNextWrite);
            }
        }
        finally
        {
            Volatile.Write(ref _pendingCommitNumber, 0);
        }
    }

    public void DeleteFiles(ColumnFamily family, ReadOnlySpan<byte> end)
    {
        rocksdb_delete_file_in_range_cf(
            _database.Handle, _database.GetFamily(family), default, 0, end, end.Length, out var error);
        RocksDbErrors.ThrowIfFailed(error);
    }

    public void Dispose()
    {
        if (_isDisposed)
        {
            return;
        }

        _isDisposed = true;
        _database.CancelBackgroundWork();
        _reclaimer?.Dispose();
        _tuner.Dispose();
        _database.Dispose();
        _syncedSequenceFile.Dispose();
    }

    /// <returns>The native error message, which the caller must free, or 0 on success.</returns>
    private nint GetCore(ColumnFamily family, ReadOnlySpan<byte> key, nint options, out byte[]? value)
    {
        using var lease = _database.AcquireLease();
        var slice = rocksdb_get_pinned_cf(
            _database.Handle, options, _database.GetFamily(family), key, key.Length, out var error);
        value = CopyValue(slice);
        rocksdb_pinnableslice_destroy(slice);
        return error;
    }

    /// <param name="snapshot">A native snapshot, or 0 for the latest rows.</param>
    /// <param name="skipsBlobs">See <see cref="IStorageReader.ScanKeys"/>.</param>
    private void ScanCore(
        nint snapshot,
        ColumnFamily family,
        byte[] start,
        byte[] end,
        bool isReverse,
        bool cacheOnly,
        RowVisitor visit,
        bool skipsBlobs = false)
    {
        // Without bounds, the iterator would go on through the deleted rows of whatever follows the range. RocksDB
        // keeps the pointers to them.
        fixed (byte* lowerBound = start, upperBound = end)
        {
            var lease = _database.AcquireLease();
            var options = rocksdb_readoptions_create();
            try
            {
                rocksdb_readoptions_set_snapshot(options, snapshot);
                rocksdb_readoptions_set_read_tier(options, cacheOnly ? BlockCacheTier : 0);
                rocksdb_readoptions_set_max_skippable_internal_keys(options, cacheOnly ? MaxSkippedRowsInline : 0);
                if (skipsBlobs)
                {
                    rocksdb_readoptions_set_allow_unprepared_value(options, 1);
                    rocksdb_readoptions_set_fill_cache(options, 0);
                }

                rocksdb_readoptions_set_iterate_lower_bound(options, lowerBound, start.Length);
                rocksdb_readoptions_set_iterate_upper_bound(options, upperBound, end.Length);
                var iterator = rocksdb_create_iterator_cf(_database.Handle, options, _database.GetFamily(family));
                using var view = new RocksDbView(_database, iterator, lease, cacheOnly);
                view.VisitAll(isReverse, visit);
            }
            finally
            {
                rocksdb_readoptions_destroy(options);
            }
        }
    }

    private void Write(RocksDbWriteBatch batch, bool sync)
    {
        _mustSyncNextWrite = false;
        _database.Write(batch, sync);
        _reclaimer?.OnRangesDeleted(batch.DeletedRanges);
        if (sync)
        {
            var sequence = rocksdb_get_latest_sequence_number(_database.Handle);
            RandomAccess.Write(_syncedSequenceFile, MemoryMarshal.AsBytes(new ReadOnlySpan<long>(in sequence)), 0);
        }
    }

    private void Ingest(RocksDbSstBatch batch)
    {
        var paths = batch.Finish();
        var family = _database.GetFamily(batch.Family);
        rocksdb_ingest_external_file_cf(_database.Handle, family, paths, paths.Length, IngestOptions, out var error);
        RocksDbErrors.ThrowIfFailed(error);
        _mustSyncNextWrite = true;
    }

    private sealed class SnapshotRowReader(RocksDbEngine engine, RocksDbDatabase.Lease lease) : IStorageReader
    {
        private readonly nint _snapshot = rocksdb_create_snapshot(engine._database.Handle);
        private readonly nint _options = rocksdb_readoptions_create();

        public byte[]? Get(ColumnFamily family, ReadOnlySpan<byte> key)
        {
            ThrowIfDisposed();
            rocksdb_readoptions_set_snapshot(_options, _snapshot);
            engine._database.ThrowIfReadFailed(engine.GetCore(family, key, _options, out var value));
            return value;
        }

        public void Scan(
            ColumnFamily family, byte[] start, byte[] end, bool isReverse, bool cacheOnly, RowVisitor visit)
        {
            ThrowIfDisposed();
            engine.ScanCore(_snapshot, family, start, end, isReverse, cacheOnly, visit);
        }

        public void ScanKeys(ColumnFamily family, byte[] start, byte[] end, RowVisitor visit)
        {
            ThrowIfDisposed();
            engine.ScanCore(_snapshot, family, start, end, isReverse: false, cacheOnly: false, visit, skipsBlobs: true);
        }

        public void Dispose()
        {
            rocksdb_readoptions_destroy(_options);
            rocksdb_release_snapshot(engine._database.Handle, _snapshot);
            lease.Dispose();
        }

        // The reader's lease keeps the database open, and whoever has disposed the engine is waiting for it to close.
        private void ThrowIfDisposed()
        {
            if (engine._isDisposed)
            {
                throw new StorageException("The store has been closed.");
            }
        }
    }
}
