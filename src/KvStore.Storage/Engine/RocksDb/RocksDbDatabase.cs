using System.Runtime.InteropServices;
using System.Runtime.InteropServices.Marshalling;
using System.Text.RegularExpressions;
using static KvStore.Storage.RocksDbNative;

namespace KvStore.Storage;

/// <summary>
/// An open RocksDB database with its column families, and the measurements and maintenance that it offers. It closes
/// once it is disposed and its last lease is released. Thread-safe.
/// </summary>
internal sealed unsafe partial class RocksDbDatabase : SafeHandle
{
    /// <summary>The two column families that can hold the state machine.</summary>
    public static readonly ColumnFamily[] States = [ColumnFamily.StateA, ColumnFamily.StateB];

    // The WAL file that is being written, and the two that can wait to be recycled.
    private const int MaxWalFiles = 3;

    // The block cache has an eighth of the node's cache for rows, and grows to half with the indexes and filters.
    private const int MinBlockCacheDivisor = 8;
    private const int MaxBlockCacheDivisor = 2;

    private const byte ForceOptimized = 3; // RocksDB's BottommostLevelCompaction: rewrite the last level too, once.
    private const int ForceBlobGarbageCollection = 0; // RocksDB's BlobGarbageCollectionPolicy.

    // In the order of ColumnFamily. RocksDB requires the default column family, which stays empty.
    private static readonly string[] FamilyNames = ["log", "state_a", "state_b", "meta", "default"];

    private static readonly nint ScanReadOptions = rocksdb_readoptions_create();
    private static readonly nint FlushOptions = rocksdb_flushoptions_create();
    private static readonly nint UnsyncedWriteOptions = rocksdb_writeoptions_create();
    private static readonly nint SyncedWriteOptions = rocksdb_writeoptions_create();

    private readonly nint[] _families = new nint[FamilyNames.Length];
    private readonly TaskCompletionSource _closed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly string _directory;
    private readonly string? _identity;
    private readonly long _cacheBytes;
    private readonly long _budgetBytes;
    private readonly nint _blockCache;
    private bool _hasStoppedCompactions;

    static RocksDbDatabase()
    {
        rocksdb_writeoptions_set_sync(SyncedWriteOptions, 1);
        rocksdb_readoptions_set_fill_cache(ScanReadOptions, 0); // One-off scans must not evict hot blocks.
    }

    /// <param name="cacheBytes">The size of the node's cache, of which the database takes a part.</param>
    /// <param name="budgetBytes">See <see cref="DiskUsage.GetBudgetBytes"/>.</param>
    /// <param name="isDamaged">Whether to turn compactions off.</param>
    public RocksDbDatabase(string directory, long cacheBytes, long budgetBytes, bool isDamaged)
        : base(invalidHandleValue: 0, ownsHandle: true)
    {
        _directory = directory;
        _cacheBytes = cacheBytes;
        _budgetBytes = budgetBytes;
        _blockCache = RocksDbOptions.CreateBlockCache(cacheBytes / MinBlockCacheDivisor);
        SstOptions = RocksDbOptions.CreateBaseOptions(_blockCache, cacheBytes, budgetBytes);
        Level0SstOptions = RocksDbOptions.CreateLevel0Options(SstOptions);
        var options = RocksDbOptions.CreateDatabaseOptions(SstOptions, isDamaged);
        nint[] familyOptions = [.. FamilyNames.Select(_ => options)];
        familyOptions[(int)ColumnFamily.Log] = RocksDbOptions.CreateLogOptions(options);
        SetHandle(rocksdb_open_column_families(
            options, directory, FamilyNames.Length, FamilyNames, familyOptions, _families, out var error));
        rocksdb_options_destroy(options);
        rocksdb_options_destroy(familyOptions[(int)ColumnFamily.Log]);
        if (ConsumeString(error) is { } message)
        {
            DestroyOptions();
            throw RocksDbErrors.FromOpen(message, directory);
        }

        _identity = ReadIdentity();
    }

    public override bool IsInvalid => handle == 0;

    /// <summary>The native database. Other threads than the one that disposes it need a lease to use it.</summary>
    public nint Handle => handle;

    /// <summary>The options of the SST files that are written for ingestion.</summary>
    public nint SstOptions { get; }

    /// <summary>The options of ingested files that share level 0 with many others.</summary>
    public nint Level0SstOptions { get; }

    /// <inheritdoc cref="IStorageEngine.OnCorruption"/>
    public Action<CorruptionException>? OnCorruption { get; set; }

    public Task Closed => _closed.Task;

    public nint GetFamily(ColumnFamily family) => _families[(int)family];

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

    /// <inheritdoc cref="IStorageEngine.OpenView"/>
    public RocksDbView OpenView(ColumnFamily family)
    {
        var lease = AcquireLease();
        return new RocksDbView(this, rocksdb_create_iterator_cf(handle, ScanReadOptions, GetFamily(family)), lease);
    }

    /// <summary>Visits the rows of a deleted range that no compaction has dropped yet.</summary>
    public void ScanDeleted(DeletedRange range, RowVisitor visit)
    {
        fixed (byte* start = range.Start, end = range.End)
        {
            var lease = AcquireLease();
            var options = rocksdb_readoptions_create();
            try
            {
                rocksdb_readoptions_set_ignore_range_deletions(options, 1);
                rocksdb_readoptions_set_fill_cache(options, 0);
                rocksdb_readoptions_set_iterate_lower_bound(options, start, range.Start.Length);
                rocksdb_readoptions_set_iterate_upper_bound(options, end, range.End.Length);
                var iterator = rocksdb_create_iterator_cf(handle, options, GetFamily(range.Family));
                using var view = new RocksDbView(this, iterator, lease);
                view.VisitAll(isReverse: false, visit);
            }
            finally
            {
                rocksdb_readoptions_destroy(options);
            }
        }
    }

    public RocksDbWriteBatch CreateBatch() => new(_families);

    public void Write(RocksDbWriteBatch batch, bool sync)
    {
        rocksdb_write(handle, sync ? SyncedWriteOptions : UnsyncedWriteOptions, batch.Handle, out var error);
        RocksDbErrors.ThrowIfFailed(error);
    }

    public void ThrowIfReadFailed(nint error)
    {
        if (ConsumeString(error) is not { } message)
        {
            return;
        }

        var exception = RocksDbErrors.FromRead(message);
        if (exception is CorruptionException corruption)
        {
            OnCorruption?.Invoke(corruption);
            StopCompactions();
        }

        throw exception;
    }

    /// <summary>Returns one of RocksDB's integer properties, or 0 if it is unknown.</summary>
    public long GetProperty(ColumnFamily family, string name)
    {
        using var lease = AcquireLease();
        return rocksdb_property_int_cf(handle, GetFamily(family), name, out var value) == 0 ? value : 0;
    }

    /// <inheritdoc cref="IStorageEngine.MeasureMemory"/>
    public EngineMemory MeasureMemory()
    {
        // The column families share the block cache, so any of them reports it.
        var families = Enum.GetValues<ColumnFamily>();
        return new EngineMemory(
            ReservedBytes: _cacheBytes / MinBlockCacheDivisor,
            GetProperty(ColumnFamily.Meta, "rocksdb.block-cache-capacity"),
            GetProperty(ColumnFamily.Meta, "rocksdb.block-cache-usage"),
            families.Sum(family => GetProperty(family, "rocksdb.size-all-mem-tables")),
            families.Sum(family => GetProperty(family, "rocksdb.estimate-table-readers-mem")));
    }

    /// <summary>Resizes the block cache so that it has room for indexes and filters of a size, within limits.</summary>
    public void FitBlockCache(long metadataBytes)
    {
        using var lease = AcquireLease();
        var wantedBytes = (_cacheBytes / MinBlockCacheDivisor) + metadataBytes;
        rocksdb_cache_set_capacity(_blockCache, (nint)Math.Min(wantedBytes, _cacheBytes / MaxBlockCacheDivisor));
    }

    /// <summary>Returns the sizes of a column family's files.</summary>
    public FamilySize GetSize(ColumnFamily family)
    {
        // A compaction can end between the two measurements of the blob files.
        var blobFileBytes = GetProperty(family, "rocksdb.live-blob-file-size");
        var garbageBytes = blobFileBytes == 0 ? 0 : GetProperty(family, "rocksdb.live-blob-file-garbage-size");
        var blobBytes = Math.Max(0, blobFileBytes - garbageBytes);
        return new FamilySize(GetProperty(family, "rocksdb.live-sst-files-size"), blobBytes, garbageBytes);
    }

    /// <summary>Returns whether a reader keeps blob files on disk that the column family no longer has.</summary>
    public bool HasPinnedBlobs(ColumnFamily family) =>
        GetProperty(family, "rocksdb.total-blob-file-size") > GetProperty(family, "rocksdb.live-blob-file-size");

    /// <summary>Returns the size of the live values in each of a column family's blob files, oldest first.</summary>
    public List<long> GetBlobFileSizes(ColumnFamily family)
    {
        // The list of SST files ends with a line for each blob file, which the C API offers in no other form.
        using var lease = AcquireLease();
        var text = ConsumeString(rocksdb_property_value_cf(handle, GetFamily(family), "rocksdb.sstables")) ?? "";
        return [.. BlobFileLine().Matches(text).Select(line => Parse(line.Groups[1]) - Parse(line.Groups[2]))];

        static long Parse(Group number) => long.Parse(number.ValueSpan, CultureInfo.InvariantCulture);
    }

    /// <summary>Returns the size of a column family's rows that are not in SST files yet.</summary>
    public long GetMemtableBytes(ColumnFamily family) => GetProperty(family, "rocksdb.cur-size-all-mem-tables");

    /// <summary>Estimates how much of the SST files a range takes up, from their indexes.</summary>
    public long GetSstBytes(DeletedRange range)
    {
        using var lease = AcquireLease();
        fixed (byte* start = range.Start, end = range.End)
        {
            var starts = start;
            var ends = end;
            nint startLength = range.Start.Length;
            nint endLength = range.End.Length;
            var family = GetFamily(range.Family);
            rocksdb_approximate_sizes_cf(
                handle, family, 1, &starts, &startLength, &ends, &endLength, out var bytes, out var error);
            RocksDbErrors.ThrowIfFailed(error);
            return bytes;
        }
    }

    /// <summary>Sums up a column family's SST files. The tombstones include those in the memtable.</summary>
    public TableProperties GetTableProperties(ColumnFamily family)
    {
        using var lease = AcquireLease();
        var text = ConsumeString(
            rocksdb_property_value_cf(handle, GetFamily(family), "rocksdb.aggregated-table-properties"));
        var files = TableProperties.Parse(text ?? "");
        var inMemtable = GetProperty(family, "rocksdb.num-deletes-active-mem-table");
        return files with { Tombstones = files.Tombstones + inMemtable };
    }

    /// <summary>Writes all memtables to SST files, and waits for that.</summary>
    public void PersistMemtables()
    {
        using var lease = AcquireLease();
        rocksdb_flush_cfs(handle, FlushOptions, _families, _families.Length, out var error);
        RocksDbErrors.ThrowIfFailed(error);
    }

    /// <summary>
    /// Merges the rows in a range down to the last level, which drops those that are deleted or overwritten. Files of
    /// the last level that no newer file overlaps are not rewritten.
    /// </summary>
    /// <param name="range">The range; null for the whole column family.</param>
    public void Compact(ColumnFamily family, DeletedRange? range = null)
    {
        using var lease = AcquireLease();
        rocksdb_compact_range_cf(
            handle, GetFamily(family), range?.Start, range?.Start.Length ?? 0, range?.End, range?.End.Length ?? 0);
    }

    /// <summary>
    /// Copies the live values of the oldest blob files to new ones, which frees those files. It rewrites all SST files
    /// too, because they hold the addresses.
    /// </summary>
    /// <param name="fraction">The part of the column family's blob files to free, by number, from 0 to 1.</param>
    public void CollectBlobGarbage(ColumnFamily family, double fraction)
    {
        using var lease = AcquireLease();
        var options = rocksdb_compactoptions_create();
        rocksdb_compactoptions_set_bottommost_level_compaction(options, ForceOptimized);
        rocksdb_compactoptions_set_blob_garbage_collection_policy(options, ForceBlobGarbageCollection);
        rocksdb_compactoptions_set_blob_garbage_collection_age_cutoff(options, fraction);
        rocksdb_compact_range_cf_opt(handle, GetFamily(family), options, 0, 0, 0, 0);
        rocksdb_compactoptions_destroy(options);
    }

    /// <summary>
    /// Shrinks the WAL files. A recycled file keeps its size until it has been reused and closed, so each is used once
    /// for a write that changes nothing.
    /// </summary>
    public void ShrinkWalFiles()
    {
        for (var i = 0; i < MaxWalFiles; i++)
        {
            // The write is synced, so the sequence number that the engine records never includes an unsynced one.
            using var lease = AcquireLease();
            using var batch = CreateBatch();
            batch.Delete(ColumnFamily.Meta, "unused"u8);
            Write(batch, sync: true);
            PersistMemtables();
        }
    }

    /// <summary>Sets how many files the state machine collects in level 0, which trades reads for writes.</summary>
    public bool TrySetLevel0Files(int count) =>
        TrySetOptions(States, ["level0_file_num_compaction_trigger"], [$"{count}"]);

    /// <summary>Sets whether the memtables have the size for large data. They are all persisted together.</summary>
    public bool TrySetMemtablesLarge(bool isLarge) => TrySetOptions(
        [ColumnFamily.Log, .. States],
        ["write_buffer_size"],
        [$"{RocksDbOptions.ChooseMemtableBytes(_cacheBytes, _budgetBytes, isLarge)}"]);

    /// <summary>Sets <see cref="IStorageEngine.MinBlobBytes"/>.</summary>
    public bool TrySetMinBlobBytes(int bytes) => TrySetOptions(
        States, ["enable_blob_files", "min_blob_size"], [$"{(bytes < int.MaxValue ? 1 : 0)}", $"{bytes}"]);

    /// <summary>
    /// Interrupts <see cref="Compact"/> and <see cref="PersistMemtables"/> before the engine is disposed.
    /// </summary>
    public void CancelBackgroundWork()
    {
        rocksdb_disable_manual_compaction(handle);
        rocksdb_cancel_all_background_work(handle, wait: 0);
    }

    /// <summary>
    /// Lists the files for the scrub. RocksDB's own <c>VerifyFileChecksums</c> cannot be throttled, canceled or
    /// resumed, and keeps deleted files on disk until it returns.
    /// </summary>
    public IReadOnlyList<LiveFile> ListFiles(bool persistMemtables)
    {
        using var lease = AcquireLease();
        var options = rocksdb_livefiles_storage_info_options_create();
        rocksdb_livefiles_storage_info_options_set_include_checksum_info(options, 1);
        rocksdb_livefiles_storage_info_options_set_wal_size_for_flush(options, persistMemtables ? 0 : ulong.MaxValue);
        var list = rocksdb_get_livefiles_storage_info(handle, options, out var error);
        rocksdb_livefiles_storage_info_options_destroy(options);
        RocksDbErrors.ThrowIfFailed(error);
        try
        {
            var count = (int)rocksdb_livefiles_storage_info_count(list);
            return [.. Enumerable.Range(0, count).Select(i => ReadLiveFile(list, i)).OfType<LiveFile>()];
        }
        finally
        {
            rocksdb_livefiles_storage_info_destroy(list);
        }
    }

    protected override bool ReleaseHandle()
    {
        // An operator may have moved the directory away, and restored a backup in its place. Closing would write this
        // database's manifest over that one's. Leaving it open loses nothing, just as a crash does not.
        if (_identity is not null && Directory.Exists(_directory) && ReadIdentity() is { } found && found != _identity)
        {
            rocksdb_cancel_all_background_work(handle, wait: 1);
        }
        else
        {
            Array.ForEach(_families, rocksdb_column_family_handle_destroy);
            rocksdb_close(handle);
            DestroyOptions();
        }

        _closed.SetResult();
        return true;
    }

    [GeneratedRegex(@"total_blob_bytes: (\d+) .*garbage_blob_bytes: (\d+)")]
    private static partial Regex BlobFileLine();

    private static LiveFile? ReadLiveFile(nint list, int index)
    {
        var name = ToText(rocksdb_livefiles_storage_info_relative_filename(list, index));
        uint? checksum = null;
        if (ToText(rocksdb_livefiles_storage_info_file_checksum_func_name(list, index)) == "FileChecksumCrc32c")
        {
            // The C API returns the four bytes as a C string, although they can contain zeros.
            var bytes = new ReadOnlySpan<byte>(rocksdb_livefiles_storage_info_file_checksum(list, index), sizeof(uint));
            checksum = BinaryPrimitives.ReadUInt32BigEndian(bytes);
        }
        else if (!name.StartsWith("MANIFEST-", StringComparison.Ordinal))
        {
            return null;
        }

        return new LiveFile(
            Path.Combine(ToText(rocksdb_livefiles_storage_info_directory(list, index)), name),
            rocksdb_livefiles_storage_info_file_number(list, index),
            (long)rocksdb_livefiles_storage_info_size(list, index),
            checksum);

        static string ToText(byte* text) => Utf8StringMarshaller.ConvertToManaged(text)!;
    }

    // Returns the random ID that RocksDB gives each database: empty if there is none, and null if it is unreadable.
    private string? ReadIdentity()
    {
        try
        {
            return File.ReadAllText(Path.Combine(_directory, "IDENTITY"));
        }
        catch (FileNotFoundException)
        {
            return "";
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    private void DestroyOptions()
    {
        rocksdb_options_destroy(SstOptions);
        rocksdb_options_destroy(Level0SstOptions);
        rocksdb_cache_destroy(_blockCache);
    }

    // RocksDB refuses all writes once a compaction has met corrupt data, and even the release of a snapshot can start
    // one. If this fails or comes too late, the node halts and reopens the database without compactions. The
    // log is left alone, because it would grow without bound.
    private void StopCompactions()
    {
        if (Interlocked.Exchange(ref _hasStoppedCompactions, true))
        {
            return;
        }

        rocksdb_disable_manual_compaction(handle);
        TrySetOptions(States, ["disable_auto_compactions"], ["true"]);
    }

    private bool TrySetOptions(ColumnFamily[] families, string[] names, string[] values)
    {
        using var lease = AcquireLease();
        var isSet = true;
        foreach (var family in families)
        {
            rocksdb_set_options_cf(handle, GetFamily(family), names.Length, names, values, out var error);
            isSet &= ConsumeString(error) is null;
        }

        return isSet;
    }

    /// <summary>Keeps the database open until it is disposed.</summary>
    public readonly struct Lease(RocksDbDatabase database) : IDisposable
    {
        public void Dispose() => database.DangerousRelease();
    }
}
