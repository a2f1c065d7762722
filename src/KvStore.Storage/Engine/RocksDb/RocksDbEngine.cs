using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;
using static KvStore.Storage.RocksDbNative;

namespace KvStore.Storage;

/// <summary>The production storage engine: one RocksDB database in one directory.</summary>
/// <remarks>
/// The database is reference-counted. Reads that are in progress when the engine is disposed keep it open until they
/// finish, and later reads throw <see cref="StorageException"/>.
/// </remarks>
internal sealed unsafe partial class RocksDbEngine : IStorageEngine
{
    private const int BlockCacheTier = 1; // RocksDB's kBlockCacheTier: read only from memtables and the block cache.

    // A cache-only scan gives up after this many consecutive deleted rows, because it must be quick.
    private const int MaxSkippedRowsInline = 5_000;

    // A file is compacted at once if this many of any window of consecutive rows are deletions, so that scans do not go
    // on paying for rows that are gone.
    private const int DeletionWindowRows = 32 << 10;
    private const int DeletionTriggerRows = 30 << 10;

    // In the order of ColumnFamily. RocksDB requires the default column family, which stays empty.
    private static readonly string[] FamilyNames = ["log", "state_a", "state_b", "meta", "default"];

    // recycle_log_file_num: fsync has no size to update in a recycled WAL file, and takes a third less CPU and time.
    // atomic_flush: otherwise "meta", which rarely fills a write buffer, would keep every WAL file alive.
    // level0_slowdown_writes_trigger: RocksDB throttles all column families together, at times to a few KB/s, which
    //   stops the log and with it the heartbeats. A backlog only slows reads, and one compaction takes all of it.
    // memtable_op_scan_flush_trigger: a scan that meets this many deleted rows in the memtable has it persisted.
    private const string OptionsText = """
        create_if_missing=true; create_missing_column_families=true;
        wal_recovery_mode=kPointInTimeRecovery; recycle_log_file_num=2; atomic_flush=true; paranoid_checks=true;
        memtable_prefix_bloom_size_ratio=0.02; memtable_whole_key_filtering=true;
        level0_file_num_compaction_trigger=8; level0_slowdown_writes_trigger=400; level0_stop_writes_trigger=800;
        compression=kLZ4Compression; memtable_op_scan_flush_trigger=20000;
        stats_dump_period_sec=0; info_log_level=WARN_LEVEL; keep_log_file_num=2
        """;

    // These native objects are immutable after the static constructor and live as long as the process.
    private static readonly nint EnvOptions = rocksdb_envoptions_create();
    private static readonly nint IngestOptions = rocksdb_ingestexternalfileoptions_create();
    private static readonly nint ReadOptions = rocksdb_readoptions_create();
    private static readonly nint CacheOnlyReadOptions = rocksdb_readoptions_create();
    private static readonly nint ScanReadOptions = rocksdb_readoptions_create();
    private static readonly nint UnsyncedWriteOptions = rocksdb_writeoptions_create();
    private static readonly nint SyncedWriteOptions = rocksdb_writeoptions_create();

    private readonly nint _options; // For the SST files that are written for ingestion.
    private readonly long _blockCacheBytes;
    private readonly nint _db;
    private readonly nint[] _families = new nint[FamilyNames.Length];
    private readonly DatabaseHandle _handle;
    private readonly string _ingestDirectory; // Where SST files are built before ingestion.

    // Holds the sequence number of the last synced write. In a recycled WAL file, a corrupt record looks like the torn
    // tail that a crash leaves, and RocksDB silently drops everything after either. Only unacknowledged writes may be
    // lost (Durability), so the recovered sequence number is checked against this one at startup.
    private readonly SafeFileHandle _syncedSequenceFile;

    // An ingestion can advance the sequence number without the WAL, and would then hide the loss of earlier writes from
    // that check. A synced write after it closes the gap.
    private bool _mustSyncNextWrite;

    static RocksDbEngine()
    {
        rocksdb_ingestexternalfileoptions_set_move_files(IngestOptions, 1);
        rocksdb_writeoptions_set_sync(SyncedWriteOptions, 1);
        rocksdb_readoptions_set_read_tier(CacheOnlyReadOptions, BlockCacheTier);
        rocksdb_readoptions_set_fill_cache(ScanReadOptions, 0); // One-off scans must not evict hot blocks.
    }

    /// <summary>Opens the database in <paramref name="directory"/>, or creates it if there is none.</summary>
    /// <param name="blockCacheBytes">The size of the block cache, which all column families share.</param>
    /// <param name="isDamaged">
    /// Whether to turn compactions off. RocksDB refuses all writes once a compaction has met corrupt data.
    /// </param>
    /// <param name="quotaBytes">The node's quota, to which a small database scales its files; null for none.</param>
    /// <exception cref="CorruptionException">The database is corrupt.</exception>
    /// <exception cref="DiskFullException">There is no room for the files that opening creates.</exception>
    /// <exception cref="StorageException">The database is open in another process.</exception>
    /// <exception cref="IOException">The directory cannot be used.</exception>
    /// <exception cref="UnauthorizedAccessException">The process has no access to the directory.</exception>
    public RocksDbEngine(
        string directory, long blockCacheBytes = 32 << 20, bool isDamaged = false, long? quotaBytes = null)
    {
        _ingestDirectory = Path.Combine(directory, "incoming");
        Directory.CreateDirectory(_ingestDirectory);
        Array.ForEach(Directory.GetFiles(_ingestDirectory), File.Delete); // Left by a crash before their ingestion.
        RocksDbManifest.ThrowIfLengthIsCorrupt(directory);

        _syncedSequenceFile = File.OpenHandle(
            Path.Combine(directory, "synced"), FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.ReadWrite);
        var syncedSequence = 0L;
        RandomAccess.Read(_syncedSequenceFile, MemoryMarshal.AsBytes(new Span<long>(ref syncedSequence)), 0);

        _blockCacheBytes = blockCacheBytes;
        Volume = new Volume(directory);
        var budgetBytes = DiskUsage.GetBudgetBytes(Volume.Measure().CapacityBytes, quotaBytes);
        _options = CreateOptions(blockCacheBytes, budgetBytes);
        var databaseOptions = CreateDatabaseOptions(_options, isDamaged);
        nint[] familyOptions = [.. FamilyNames.Select(_ => databaseOptions)];
        familyOptions[(int)ColumnFamily.Log] = CreateLogOptions(databaseOptions);
        _db = rocksdb_open_column_families(
            databaseOptions, directory, FamilyNames.Length, FamilyNames, familyOptions, _families, out var error);
        rocksdb_options_destroy(databaseOptions);
        rocksdb_options_destroy(familyOptions[(int)ColumnFamily.Log]);
        _handle = new DatabaseHandle(_db, _families, _options);
        if (ConsumeError(error) is { } message)
        {
            rocksdb_options_destroy(_options);
            _syncedSequenceFile.Dispose();
            throw RocksDbErrors.FromOpen(message, directory);
        }

        if (rocksdb_get_latest_sequence_number(_db) < syncedSequence)
        {
            Dispose();
            throw new CorruptionException(
                $"The database in '{directory}' is corrupt: synced writes are missing from its write-ahead log.");
        }

        _reclaimer = isDamaged ? null : new SpaceReclaimer(this, budgetBytes);
    }

    public Action<CorruptionException>? OnCorruption { get; set; }

    public Task Closed => _handle.Closed.Task;

    public (long CapacityBytes, long UsedBytes) BlockCache
    {
        get
        {
            using var lease = _handle.AcquireLease();
            _ = rocksdb_property_int(_db, "rocksdb.block-cache-usage", out var usedBytes);
            return (_blockCacheBytes, usedBytes);
        }
    }

    public byte[]? Get(ColumnFamily family, ReadOnlySpan<byte> key)
    {
        ThrowIfReadFailed(GetCore(family, key, ReadOptions, out var value));
        return value;
    }

    public bool TryGet(ColumnFamily family, ReadOnlySpan<byte> key, out byte[]? value)
    {
        var error = GetCore(family, key, CacheOnlyReadOptions, out value);
        rocksdb_free(error); // RocksDB reports a cache miss as an "incomplete" error.
        return error == 0;
    }

    public IStorageView OpenView(ColumnFamily family)
    {
        var lease = _handle.AcquireLease();
        return new View(this, rocksdb_create_iterator_cf(_db, ScanReadOptions, _families[(int)family]), lease);
    }

    public void Scan(
        ColumnFamily family,
        ReadOnlySpan<byte> start,
        ReadOnlySpan<byte> end,
        bool isReverse,
        bool cacheOnly,
        Func<ReadOnlySpan<byte>, ReadOnlySpan<byte>, bool> visit)
    {
        // Without bounds, the iterator would go on through the deleted rows of whatever follows the range. RocksDB
        // keeps the pointers to them.
        fixed (byte* lowerBound = start, upperBound = end)
        {
            var lease = _handle.AcquireLease();
            var options = rocksdb_readoptions_create();
            try
            {
                rocksdb_readoptions_set_read_tier(options, cacheOnly ? BlockCacheTier : 0);
                rocksdb_readoptions_set_max_skippable_internal_keys(options, cacheOnly ? MaxSkippedRowsInline : 0);
                rocksdb_readoptions_set_iterate_lower_bound(options, lowerBound, start.Length);
                rocksdb_readoptions_set_iterate_upper_bound(options, upperBound, end.Length);
                using var view =
                    new View(this, rocksdb_create_iterator_cf(_db, options, _families[(int)family]), lease, cacheOnly);
                view.VisitAll(isReverse, visit);
            }
            finally
            {
                rocksdb_readoptions_destroy(options);
            }
        }
    }

    public IStorageBatch CreateBatch() => new WriteBatch(_families);

    public IStorageBatch CreateSortedBatch(ColumnFamily family) => new SstBatch(family, _ingestDirectory, _options);

    public void Commit(IStorageBatch batch, bool sync)
    {
        if (batch is SstBatch sstBatch)
        {
            Ingest(sstBatch);
            _mustSyncNextWrite = true;
            return;
        }

        sync |= _mustSyncNextWrite;
        _mustSyncNextWrite = false;
        rocksdb_write(_db, sync ? SyncedWriteOptions : UnsyncedWriteOptions, ((WriteBatch)batch).Handle, out var error);
        ThrowIfError(error);
        _reclaimer?.OnRangesDeleted(((WriteBatch)batch).DeletedRanges);
        if (sync)
        {
            var sequence = rocksdb_get_latest_sequence_number(_db);
            RandomAccess.Write(_syncedSequenceFile, MemoryMarshal.AsBytes(new ReadOnlySpan<long>(in sequence)), 0);
        }
    }

    public void DeleteFiles(ColumnFamily family, ReadOnlySpan<byte> end)
    {
        rocksdb_delete_file_in_range_cf(_db, _families[(int)family], default, 0, end, end.Length, out var error);
        ThrowIfError(error);
    }

    public void Dispose()
    {
        _reclaimer?.Dispose();
        _handle.Dispose();
        _syncedSequenceFile.Dispose();
    }

    private static nint CreateOptions(long blockCacheBytes, long budgetBytes)
    {
        var options = rocksdb_options_create();
        var table = $"block_based_table_factory={{block_cache={blockCacheBytes}; filter_policy=bloomfilter:10:false}}";
        var text = $"{OptionsText}; {FormatSizeOptions(budgetBytes)}; {table}";
        rocksdb_get_options_from_string(options, text, options, out var error);
        ThrowIfError(error);
        rocksdb_options_add_compact_on_deletion_collector_factory(options, DeletionWindowRows, DeletionTriggerRows);
        return options;
    }

    // Ingestion computes a file's checksum itself, so the options with which the file is written do not ask for one.
    private static nint CreateDatabaseOptions(nint baseOptions, bool isDamaged)
    {
        var options = rocksdb_options_create_copy(baseOptions);
        rocksdb_options_set_disable_auto_compactions(options, isDamaged ? 1 : 0);
        var checksums = rocksdb_file_checksum_gen_crc32c_factory_create(); // Of whole files, for the scrub.
        rocksdb_options_set_file_checksum_gen_factory(options, checksums);
        rocksdb_file_checksum_gen_factory_destroy(checksums);
        return options;
    }

    private static byte[] ToArray(byte* bytes, nint length) => new ReadOnlySpan<byte>(bytes, (int)length).ToArray();

    private static void ThrowIfError(nint error)
    {
        if (ConsumeError(error) is { } message)
        {
            throw RocksDbErrors.FromWrite(message);
        }
    }

    private void ThrowIfReadFailed(nint error)
    {
        if (ConsumeError(error) is not { } message)
        {
            return;
        }

        var exception = RocksDbErrors.FromRead(message);
        if (exception is CorruptionException corruption)
        {
            OnCorruption?.Invoke(corruption);
        }

        throw exception;
    }

    /// <returns>The native error message, which the caller must free, or 0 on success.</returns>
    private nint GetCore(ColumnFamily family, ReadOnlySpan<byte> key, nint options, out byte[]? value)
    {
        using var lease = _handle.AcquireLease();
        var slice = rocksdb_get_pinned_cf(_db, options, _families[(int)family], key, key.Length, out var error);
        value = slice == 0 ? null : ToArray(rocksdb_pinnableslice_value(slice, out var length), length);
        rocksdb_pinnableslice_destroy(slice);
        return error;
    }

    private void Ingest(SstBatch batch)
    {
        var paths = batch.Finish();
        var family = _families[(int)batch.Family];
        rocksdb_ingest_external_file_cf(_db, family, paths, paths.Length, IngestOptions, out var error);
        ThrowIfError(error);
    }

    /// <summary>Closes the database once the handle is disposed and its last lease is released.</summary>
    private sealed class DatabaseHandle(nint db, nint[] families, nint options) : SafeHandle(db, ownsHandle: true)
    {
        public override bool IsInvalid => handle == 0;

        public TaskCompletionSource Closed { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

        /// <exception cref="StorageException">The database is closed.</exception>
        public Lease AcquireLease()
        {
            var success = false;
            try
            {
                DangerousAddRef(ref success);
            }
            catch (ObjectDisposedException e)
            {
                throw new StorageException("The database is closed because the node is shutting down.", e);
            }

            return new Lease(this);
        }

        protected override bool ReleaseHandle()
        {
            Array.ForEach(families, rocksdb_column_family_handle_destroy);
            rocksdb_close(handle);
            rocksdb_options_destroy(options);
            Closed.SetResult();
            return true;
        }
    }

    private readonly struct Lease(DatabaseHandle database) : IDisposable
    {
        public void Dispose() => database.DangerousRelease();
    }

    private sealed class WriteBatch(nint[] families) : IStorageBatch
    {
        public nint Handle { get; } = rocksdb_writebatch_create();

        public List<DeletedRange>? DeletedRanges { get; private set; }

        public void Put(ColumnFamily family, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value) =>
            rocksdb_writebatch_put_cf(Handle, families[(int)family], key, key.Length, value, value.Length);

        public void Delete(ColumnFamily family, ReadOnlySpan<byte> key) =>
            rocksdb_writebatch_delete_cf(Handle, families[(int)family], key, key.Length);

        public void DeleteRange(ColumnFamily family, ReadOnlySpan<byte> from, ReadOnlySpan<byte> end)
        {
            rocksdb_writebatch_delete_range_cf(Handle, families[(int)family], from, from.Length, end, end.Length);
            DeletedRanges ??= [];
            DeletedRanges.Add(new DeletedRange(family, from.ToArray(), end.ToArray()));
        }

        public void Dispose() => rocksdb_writebatch_destroy(Handle);
    }

    /// <summary>
    /// Writes sorted rows to SST files for ingestion. Element rows get a file of their own: collection IDs increase
    /// over time, so such a file usually overlaps no existing one and never needs to be compacted.
    /// </summary>
    private sealed class SstBatch(ColumnFamily family, string directory, nint options) : IStorageBatch
    {
        private readonly List<string> _paths = [];
        private nint _writer;
        private bool _isWritingElements;

        public ColumnFamily Family => family;

        public void Put(ColumnFamily family, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
        {
            rocksdb_sstfilewriter_put(GetWriter(key), key, key.Length, value, value.Length, out var error);
            ThrowIfError(error);
        }

        public void Delete(ColumnFamily family, ReadOnlySpan<byte> key)
        {
            rocksdb_sstfilewriter_delete(GetWriter(key), key, key.Length, out var error);
            ThrowIfError(error);
        }

        public void DeleteRange(ColumnFamily family, ReadOnlySpan<byte> from, ReadOnlySpan<byte> end) =>
            throw new NotSupportedException();

        public void Seal() => Finish();

        /// <summary>Completes the current file and returns the paths of all files written so far.</summary>
        public string[] Finish()
        {
            if (_writer != 0)
            {
                rocksdb_sstfilewriter_finish(_writer, out var error);
                ThrowIfError(error);
                DestroyWriter();
            }

            return [.. _paths];
        }

        public void Dispose()
        {
            DestroyWriter();
            _paths.ForEach(File.Delete); // Ingestion moves the files, so they only exist if it did not happen.
        }

        private void DestroyWriter()
        {
            if (_writer != 0)
            {
                rocksdb_sstfilewriter_destroy(_writer);
                _writer = 0;
            }
        }

        private nint GetWriter(ReadOnlySpan<byte> key)
        {
            var isElement = ElementRow.IsElementKey(key);
            if (_writer == 0 || isElement != _isWritingElements)
            {
                Finish();
                _isWritingElements = isElement;
                _paths.Add(Path.Combine(directory, Guid.NewGuid().ToString()));
                _writer = rocksdb_sstfilewriter_create(EnvOptions, options);
                rocksdb_sstfilewriter_open(_writer, _paths[^1], out var error);
                ThrowIfError(error);
            }

            return _writer;
        }
    }

    /// <summary>Wraps a RocksDB iterator, which sees the database as it was when the iterator was created.</summary>
    private sealed class View(RocksDbEngine engine, nint iterator, Lease lease, bool cacheOnly = false) : IStorageView
    {
        private ReadOnlySpan<byte> Key => new(rocksdb_iter_key(iterator, out var length), (int)length);

        private ReadOnlySpan<byte> Value => new(rocksdb_iter_value(iterator, out var length), (int)length);

        public IEnumerable<(byte[] Key, byte[] Value)> Rows(ReadOnlyMemory<byte> from)
        {
            for (rocksdb_iter_seek(iterator, from.Span, from.Length); IsValid(); rocksdb_iter_next(iterator))
            {
                yield return (Key.ToArray(), Value.ToArray());
            }
        }

        /// <summary>Visits the rows within the bounds that the iterator was created with.</summary>
        public void VisitAll(bool isReverse, Func<ReadOnlySpan<byte>, ReadOnlySpan<byte>, bool> visit)
        {
            if (isReverse)
            {
                for (rocksdb_iter_seek_to_last(iterator); IsValid() && visit(Key, Value);)
                {
                    rocksdb_iter_prev(iterator);
                }
            }
            else
            {
                for (rocksdb_iter_seek_to_first(iterator); IsValid() && visit(Key, Value);)
                {
                    rocksdb_iter_next(iterator);
                }
            }
        }

        public byte[]? Visit(ReadOnlySpan<byte> from, Func<ReadOnlySpan<byte>, ReadOnlySpan<byte>, bool> visit)
        {
            // A seek reads a block of every file, so it is skipped when the caller resumes where it has stopped.
            if (rocksdb_iter_valid(iterator) == 0 || !Key.SequenceEqual(from))
            {
                rocksdb_iter_seek(iterator, from, from.Length);
            }

            var shouldContinue = true;
            while (shouldContinue && IsValid())
            {
                shouldContinue = visit(Key, Value);
                rocksdb_iter_next(iterator);
            }

            return IsValid() ? Key.ToArray() : null;
        }

        public void Dispose()
        {
            rocksdb_iter_destroy(iterator);
            lease.Dispose();
        }

        // An iterator is also invalid after an I/O error or a cache miss. Neither may be mistaken for the last row.
        private bool IsValid()
        {
            if (rocksdb_iter_valid(iterator) != 0)
            {
                return true;
            }

            rocksdb_iter_get_error(iterator, out var error);
            if (cacheOnly && error != 0)
            {
                rocksdb_free(error);
                throw new OffloadRequiredException();
            }

            engine.ThrowIfReadFailed(error);
            return false;
        }
    }
}
