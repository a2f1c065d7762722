using static KvStore.Storage.RocksDbNative;

namespace KvStore.Storage;

/// <summary>Creates the native options of a database. The caller must destroy them.</summary>
internal static class RocksDbOptions
{
    /// <summary>The number of files in level 0 that starts a compaction. A scan seeks in each of them.</summary>
    public const int Level0Files = 8;

    /// <summary>That number in a bulk load, or without readers. A compaction can rewrite the next level.</summary>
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
    // advise_random_on_open: a scan reads each blob file in order, value by value, and needs the kernel to read ahead.
    private const string OptionsText = """
        create_if_missing=true; create_missing_column_families=true;
        wal_recovery_mode=kPointInTimeRecovery; recycle_log_file_num=2; atomic_flush=true; paranoid_checks=true;
        memtable_prefix_bloom_size_ratio=0.02; memtable_whole_key_filtering=true;
        level0_slowdown_writes_trigger=400; level0_stop_writes_trigger=800;
        compression=kLZ4Compression; memtable_op_scan_flush_trigger=20000;
        table_properties_collectors={{id=CompactOnDeletionCollector; window_size=32768; deletion_trigger=30720}};
        advise_random_on_open=false; blob_compression_type=kLZ4Compression;
        stats_dump_period_sec=0; info_log_level=WARN_LEVEL; keep_log_file_num=2
        """;

    // Indexes and Bloom filters grow with the data, so they live in the block cache. They are partitioned, so that a
    // miss reads one block instead of megabytes. With smaller partitions, finding the right one dominates a lookup.
    private const string TableOptionsText = """
        cache_index_and_filter_blocks=true; index_type=kTwoLevelIndexSearch; partition_filters=true;
        metadata_block_size=65536; filter_policy=bloomfilter:10:false
        """;

    // A shard must hold many of the largest blocks, which are the filters of level 0.
    public static nint CreateBlockCache(long capacityBytes)
    {
        const int MinShardBytes = 2 << 20;
        const int MaxShardBits = 6;
        var options = rocksdb_lru_cache_options_create();
        var shardBits = Math.Min(long.Log2(capacityBytes / MinShardBytes), MaxShardBits);
        rocksdb_lru_cache_options_set_capacity(options, (nint)capacityBytes);
        rocksdb_lru_cache_options_set_num_shard_bits(options, (int)shardBits);
        var cache = rocksdb_cache_create_lru_opts(options);
        rocksdb_lru_cache_options_destroy(options);
        return cache;
    }

    /// <param name="cacheBytes">The size of the node's whole cache, toward which the memtables count.</param>
    public static nint CreateBaseOptions(nint blockCache, long cacheBytes, long budgetBytes)
    {
        var options = rocksdb_options_create();
        var tableOptions = rocksdb_block_based_options_create();
        rocksdb_block_based_options_set_block_cache(tableOptions, blockCache);
        rocksdb_options_set_block_based_table_factory(options, tableOptions);
        rocksdb_block_based_options_destroy(tableOptions);
        var table = $"block_based_table_factory={{{TableOptionsText}}}";
        var level0 = $"level0_file_num_compaction_trigger={Level0Files}";
        var text = $"{OptionsText}; {level0}; {FormatSizeOptions(cacheBytes, budgetBytes)}; {table}";
        rocksdb_get_options_from_string(options, text, options, out var error);
        RocksDbErrors.ThrowIfFailed(error);
        return options;
    }

    // A lookup asks the filter of every file in level 0. These files are small enough for a filter in one piece, which
    // is faster. Their false positives add up, so it has more bits.
    public static nint CreateLevel0Options(nint baseOptions) =>
        Derive(baseOptions, "block_based_table_factory={partition_filters=false; filter_policy=bloomfilter:14:false}");

    // The checksums of whole files are for the scrub. Ingestion computes a file's checksum itself, so the options with
    // which the file is written do not ask for one.
    public static nint CreateDatabaseOptions(nint baseOptions, bool isDamaged) => Derive(
        baseOptions,
        $"file_checksum_gen_factory=FileChecksumGenCrc32cFactory; disable_auto_compactions={(isDamaged ? 1 : 0)}");

    // DeleteFiles skips level 0, so each file of the log leaves it at once. That only moves the file. Under load a file
    // is deleted within seconds, so compressing it is not worth the time.
    public static nint CreateLogOptions(nint baseOptions) =>
        Derive(baseOptions, "level0_file_num_compaction_trigger=1; compression=kNoCompression");

    // Larger memtables mean fewer files but worse memory locality for each insert. The size is random so that the
    // nodes do not all persist their memtables at once while clients wait for a quorum.
    public static long ChooseMemtableBytes(long cacheBytes, long budgetBytes, bool isLarge)
    {
        var bytes = Math.Max(isLarge ? cacheBytes / 10 : Math.Min(cacheBytes / 16, 8 << 20), 1 << 20);
        return Math.Min(bytes, Math.Max(budgetBytes, MinBudgetBytes) / 100) * Random.Shared.Next(75, 125) / 100;
    }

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
    private static string FormatSizeOptions(long cacheBytes, long budgetBytes)
    {
        var budget = Math.Max(budgetBytes, MinBudgetBytes);
        var bufferBytes = ChooseMemtableBytes(cacheBytes, budgetBytes, isLarge: false);
        return $"write_buffer_size={bufferBytes}; target_file_size_base={budget / 64}; "
            + $"max_bytes_for_level_base={budget / 16}; max_compaction_bytes={budget / MaxCompactionDivisor}; "
            + $"blob_file_size={budget / 64}; manifest_preallocation_size={budget / 1024}";
    }
}
