using System.Runtime.InteropServices;
using System.Runtime.InteropServices.Marshalling;
using static KvStore.Storage.RocksDbNative;

namespace KvStore.Storage;

/// <summary>
/// An open RocksDB database with its column families, and the measurements and maintenance that it offers. It closes
/// once it is disposed and its last lease is released. Thread-safe.
/// </summary>
internal sealed unsafe class RocksDbDatabase : SafeHandle
{
    // The WAL file that is being written, and the two that can wait to be recycled.
    private const int MaxWalFiles = 3;

    // In the order of ColumnFamily. RocksDB requires the default column family, which stays empty.
    private static readonly string[] FamilyNames = ["log", "state_a", "state_b", "meta", "default"];

    private static readonly nint FlushOptions = rocksdb_flushoptions_create();
    private static readonly nint UnsyncedWriteOptions = rocksdb_writeoptions_create();
    private static readonly nint SyncedWriteOptions = rocksdb_writeoptions_create();

    private readonly nint[] _families = new nint[FamilyNames.Length];
    private readonly TaskCompletionSource _closed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private bool _hasStoppedCompactions;

    static RocksDbDatabase() => rocksdb_writeoptions_set_sync(SyncedWriteOptions, 1);

    /// <param name="budgetBytes">See <see cref="DiskUsage.GetBudgetBytes"/>.</param>
    /// <param name="isDamaged">Whether to turn compactions off.</param>
    public RocksDbDatabase(string directory, long blockCacheBytes, long budgetBytes, bool isDamaged)
        : base(invalidHandleValue: 0, ownsHandle: true)
    {
        SstOptions = RocksDbOptions.CreateBaseOptions(blockCacheBytes, budgetBytes);
        var options = RocksDbOptions.CreateDatabaseOptions(SstOptions, isDamaged);
        nint[] familyOptions = [.. FamilyNames.Select(_ => options)];
        familyOptions[(int)ColumnFamily.Log] = RocksDbOptions.CreateLogOptions(options);
        SetHandle(rocksdb_open_column_families(
            options, directory, FamilyNames.Length, FamilyNames, familyOptions, _families, out var error));
        rocksdb_options_destroy(options);
        rocksdb_options_destroy(familyOptions[(int)ColumnFamily.Log]);
        if (ConsumeError(error) is { } message)
        {
            rocksdb_options_destroy(SstOptions);
            throw RocksDbErrors.FromOpen(message, directory);
        }
    }

    public override bool IsInvalid => handle == 0;

    /// <summary>The native database. Other threads than the one that disposes it need a lease to use it.</summary>
    public nint Handle => handle;

    /// <summary>The options of the SST files that are written for ingestion.</summary>
    public nint SstOptions { get; }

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

    public RocksDbWriteBatch CreateBatch() => new(_families);

    public void Write(RocksDbWriteBatch batch, bool sync)
    {
        rocksdb_write(handle, sync ? SyncedWriteOptions : UnsyncedWriteOptions, batch.Handle, out var error);
        RocksDbErrors.ThrowIfFailed(error);
    }

    public void ThrowIfReadFailed(nint error)
    {
        if (ConsumeError(error) is not { } message)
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

    /// <summary>Returns the size of a column family's SST files.</summary>
    public long GetFileBytes(ColumnFamily family) => GetProperty(family, "rocksdb.live-sst-files-size");

    /// <summary>Returns the size of a column family's rows that are not in SST files yet.</summary>
    public long GetMemtableBytes(ColumnFamily family) => GetProperty(family, "rocksdb.cur-size-all-mem-tables");

    /// <summary>Estimates how much of the SST files a range takes up, from their indexes.</summary>
    public long GetFileBytes(DeletedRange range)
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

    /// <summary>Counts the values in a column family's SST files, and its tombstones wherever they are.</summary>
    public (long Values, long Tombstones, long RangeTombstones) CountRows(ColumnFamily family)
    {
        // The text has the form "# entries=12; # deletions=3; …", where entries include deletions of both kinds.
        using var lease = AcquireLease();
        var text = rocksdb_property_value_cf(handle, GetFamily(family), "rocksdb.aggregated-table-properties") ?? "";
        var fields = text.Split("; ");
        var deletions = GetField("# deletions=");
        var rangeDeletions = GetField("# range deletions=");
        var inMemtable = GetProperty(family, "rocksdb.num-deletes-active-mem-table");
        return (GetField("# entries=") - deletions, deletions - rangeDeletions + inMemtable, rangeDeletions);

        long GetField(string name) =>
            Array.Find(fields, field => field.StartsWith(name, StringComparison.Ordinal)) is { } found
                ? long.Parse(found.AsSpan(name.Length), CultureInfo.InvariantCulture)
                : 0;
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

    /// <summary>Sets whether the state machine collects more files in level 0, which trades reads for writes.</summary>
    /// <remarks>A failure, as on a full disk, is ignored: the setting only affects the speed.</remarks>
    public void SetLevel0Large(bool isLarge)
    {
        using var lease = AcquireLease();
        var fileCount = isLarge ? RocksDbOptions.LargeLevel0Files : RocksDbOptions.Level0Files;
        SetStateOption("level0_file_num_compaction_trigger", $"{fileCount}");
    }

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
        Array.ForEach(_families, rocksdb_column_family_handle_destroy);
        rocksdb_close(handle);
        rocksdb_options_destroy(SstOptions);
        _closed.SetResult();
        return true;
    }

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
        SetStateOption("disable_auto_compactions", "true");
    }

    private void SetStateOption(string name, string value)
    {
        rocksdb_set_options_cf(handle, GetFamily(ColumnFamily.StateA), count: 1, [name], [value], out var errorA);
        rocksdb_set_options_cf(handle, GetFamily(ColumnFamily.StateB), count: 1, [name], [value], out var errorB);
        _ = (ConsumeError(errorA), ConsumeError(errorB));
    }

    /// <summary>Keeps the database open until it is disposed.</summary>
    public readonly struct Lease(RocksDbDatabase database) : IDisposable
    {
        public void Dispose() => database.DangerousRelease();
    }
}
