using static KvStore.Storage.RocksDbNative;

namespace KvStore.Storage;

/// <summary>Creates the native options of a database. The caller must destroy them.</summary>
internal static class RocksDbOptions
{
    /// <summary>The number of files in level 0 that starts a compaction. A scan seeks in each of them.</summary>
    public const int Level0Files = 8;

    /// <summary>That number on a node without readers. Each compaction can rewrite the whole next level.</summary>
    public const int LargeLevel0Files = 32;

    /// <summary>
    /// One compaction reads about an eighth of the budget at most, which bounds the space that its output needs.
    /// </summary>
    public const int MaxCompactionDivisor = 8;

    private const long MinBudgetBytes = 32 << 20;

    // recycle_log_file_num: fsync has no size to update in a recycled WAL file, and takes a third less CPU and time.
    // atomic_flush: otherwise "meta", which rarely fills a write buffer, would keep every WAL file alive.
    // level0_slowdown_writes_trigger: RocksDB throttles all column families together, at times to a few KB/s, which
    //   stops the log and with it the heartbeats. A backlog only slows reads, and one compaction takes all of it.
    // memtable_op_scan_flush_trigger: a scan that meets this many deleted rows in the memtable has it persisted.
    // table_properties_collectors: a file is compacted at once if 30,720 of any 32,768 consecutive rows are deletions,
    //   so that scans do not go on paying for rows that are gone.
    private const string OptionsText = """
        create_if_missing=true; create_missing_column_families=true;
        wal_recovery_mode=kPointInTimeRecovery; recycle_log_file_num=2; atomic_flush=true; paranoid_checks=true;
        memtable_prefix_bloom_size_ratio=0.02; memtable_whole_key_filtering=true;
        level0_slowdown_writes_trigger=400; level0_stop_writes_trigger=800;
        compression=kLZ4Compression; memtable_op_scan_flush_trigger=20000;
        table_properties_collectors={{id=CompactOnDeletionCollector; window_size=32768; deletion_trigger=30720}};
        stats_dump_period_sec=0; info_log_level=WARN_LEVEL; keep_log_file_num=2
        """;

    public static nint CreateBaseOptions(long blockCacheBytes, long budgetBytes)
    {
        var options = rocksdb_options_create();
        var table = $"block_based_table_factory={{block_cache={blockCacheBytes}; filter_policy=bloomfilter:10:false}}";
        var level0 = $"level0_file_num_compaction_trigger={Level0Files}";
        var text = $"{OptionsText}; {level0}; {FormatSizeOptions(budgetBytes)}; {table}";
        rocksdb_get_options_from_string(options, text, options, out var error);
        RocksDbErrors.ThrowIfFailed(error);
        return options;
    }

    // The checksums of whole files are for the scrub. Ingestion computes a file's checksum itself, so the options with
    // which the file is written do not ask for one.
    public static nint CreateDatabaseOptions(nint baseOptions, bool isDamaged) => Derive(
        baseOptions,
        $"file_checksum_gen_factory=FileChecksumGenCrc32cFactory; disable_auto_compactions={(isDamaged ? 1 : 0)}");

    // DeleteFiles skips level 0, so each file of the log leaves it at once. That only moves the file.
    public static nint CreateLogOptions(nint baseOptions) =>
        Derive(baseOptions, "level0_file_num_compaction_trigger=1");

    private static nint Derive(nint baseOptions, string changes)
    {
        var options = rocksdb_options_create();
        rocksdb_get_options_from_string(baseOptions, changes, options, out var error);
        RocksDbErrors.ThrowIfFailed(error);
        return options;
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
            + $"max_bytes_for_level_base={budget / 16}; max_compaction_bytes={budget / MaxCompactionDivisor}; "
            + $"manifest_preallocation_size={budget / 1024}";
    }
}
