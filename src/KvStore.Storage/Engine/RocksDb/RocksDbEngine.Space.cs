using System.Globalization;
using static KvStore.Storage.RocksDbNative;

namespace KvStore.Storage;

/// <content>
/// Disk space: the sizes of RocksDB's files, and the measurements and compactions that <see cref="SpaceReclaimer"/>
/// uses.
/// </content>
internal sealed unsafe partial class RocksDbEngine
{
    private const long MinBudgetBytes = 32 << 20;

    // The WAL file that is being written, and the two that can wait to be recycled.
    private const int MaxWalFiles = 3;

    private static readonly nint FlushOptions = rocksdb_flushoptions_create();

    private readonly SpaceReclaimer? _reclaimer; // Null if the database is damaged.

    public Volume Volume { get; }

    public DiskUsage? MeasureDisk(ColumnFamily state)
    {
        var (capacityBytes, availableBytes) = Volume.Measure();
        return new DiskUsage(capacityBytes, availableBytes, GetFileBytes(state) + GetMemtableBytes(state));
    }

    public void OnApplied(ColumnFamily state, long writtenBytes, long replacedBytes) =>
        _reclaimer?.OnApplied(state, writtenBytes, replacedBytes);

    public void SetShortOfSpace(bool isShort) => _reclaimer?.IsShortOfSpace = isShort;

    /// <summary>Returns the size of a column family's SST files.</summary>
    public long GetFileBytes(ColumnFamily family) => GetProperty(family, "rocksdb.live-sst-files-size");

    /// <summary>Returns the size of a column family's rows that are not in SST files yet.</summary>
    public long GetMemtableBytes(ColumnFamily family) => GetProperty(family, "rocksdb.cur-size-all-mem-tables");

    /// <summary>Estimates how much of the SST files a range takes up, from their indexes.</summary>
    public long GetFileBytes(DeletedRange range)
    {
        using var lease = _handle.AcquireLease();
        fixed (byte* start = range.Start, end = range.End)
        {
            var starts = start;
            var ends = end;
            nint startLength = range.Start.Length;
            nint endLength = range.End.Length;
            var family = _families[(int)range.Family];
            rocksdb_approximate_sizes_cf(
                _db, family, 1, &starts, &startLength, &ends, &endLength, out var bytes, out var error);
            ThrowIfError(error);
            return bytes;
        }
    }

    /// <summary>Counts the values in a column family's SST files, and its tombstones wherever they are.</summary>
    public (long Values, long Tombstones, long RangeTombstones) CountRows(ColumnFamily family)
    {
        // The text has the form "# entries=12; # deletions=3; …", where entries include deletions of both kinds.
        using var lease = _handle.AcquireLease();
        var text = rocksdb_property_value_cf(_db, _families[(int)family], "rocksdb.aggregated-table-properties") ?? "";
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
        using var lease = _handle.AcquireLease();
        rocksdb_flush_cfs(_db, FlushOptions, _families, _families.Length, out var error);
        ThrowIfError(error);
    }

    /// <summary>
    /// Merges the rows in a range down to the last level, which drops those that are deleted or overwritten. Files of
    /// the last level that no newer file overlaps are not rewritten.
    /// </summary>
    /// <param name="range">The range; null for the whole column family.</param>
    public void Compact(ColumnFamily family, DeletedRange? range = null)
    {
        using var lease = _handle.AcquireLease();
        rocksdb_compact_range_cf(
            _db, _families[(int)family], range?.Start, range?.Start.Length ?? 0, range?.End, range?.End.Length ?? 0);
    }

    /// <summary>
    /// Shrinks the WAL files. A recycled file keeps its size until it has been reused and closed, so each is used once
    /// for a write that changes nothing.
    /// </summary>
    public void ShrinkWalFiles()
    {
        for (var i = 0; i < MaxWalFiles; i++)
        {
            // The write is synced, so the sequence number that Commit records never includes an unsynced one.
            using var lease = _handle.AcquireLease();
            using var batch = new WriteBatch(_families);
            batch.Delete(ColumnFamily.Meta, "unused"u8);
            rocksdb_write(_db, SyncedWriteOptions, batch.Handle, out var error);
            ThrowIfError(error);
            PersistMemtables();
        }
    }

    /// <summary>
    /// Interrupts <see cref="Compact"/> and <see cref="PersistMemtables"/> before the engine is disposed.
    /// </summary>
    public void CancelBackgroundWork()
    {
        rocksdb_disable_manual_compaction(_db);
        rocksdb_cancel_all_background_work(_db, wait: 0);
    }

    // A compaction needs space for its output until it has deleted its input. These sizes keep the input of each below
    // a fifth of the budget, and the WAL files below a tenth. With the full budget, the first level and the files have
    // RocksDB's default sizes.
    private static string FormatSizeOptions(long budgetBytes)
    {
        var budget = Math.Max(budgetBytes, MinBudgetBytes);

        // Larger buffers mean fewer files but worse memory locality for each insert. The size is random so that the
        // nodes do not all persist their memtables at once while clients wait for a quorum.
        var bufferBytes = Math.Min(8 << 20, budget / 100) * Random.Shared.Next(75, 125) / 100;
        return $"write_buffer_size={bufferBytes}; target_file_size_base={budget / 64}; "
            + $"max_bytes_for_level_base={budget / 16}; max_compaction_bytes={budget / 8}; "
            + $"manifest_preallocation_size={budget / 1024}";
    }

    // DeleteFiles skips level 0, so each file of the log leaves it at once. That only moves the file.
    private static nint CreateLogOptions(nint baseOptions)
    {
        var options = rocksdb_options_create();
        rocksdb_get_options_from_string(baseOptions, "level0_file_num_compaction_trigger=1", options, out var error);
        ThrowIfError(error);
        return options;
    }

    private long GetProperty(ColumnFamily family, string name)
    {
        using var lease = _handle.AcquireLease();
        return rocksdb_property_int_cf(_db, _families[(int)family], name, out var value) == 0 ? value : 0;
    }
}
