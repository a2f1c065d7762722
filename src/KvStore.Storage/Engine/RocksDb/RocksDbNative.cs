using System.Runtime.InteropServices;
using System.Runtime.InteropServices.Marshalling;

namespace KvStore.Storage;

/// <summary>
/// P/Invoke declarations for the part of RocksDB's C API (<c>rocksdb/c.h</c>) that <see cref="RocksDbEngine"/> uses.
/// The managed binding in the RocksDB NuGet package is not used because it generates code for the whole API at run
/// time, which costs every process seconds of CPU at startup and about 50 MB of memory.
/// </summary>
internal static unsafe partial class RocksDbNative
{
    private const string Library = "rocksdb";

    // RocksDB's library has its own copy of libstdc++, but the loader shares the locale's facet IDs between that and
    // the system's copy. Unless the system's is global, and so replaces the other entirely, RocksDB's streams drop all
    // text from the first number on. `dotnet` links it globally, whereas an app host, such as that of a tool, does not.
    static RocksDbNative()
    {
        const int LazyAndGlobal = 0x101; // RTLD_LAZY | RTLD_GLOBAL
        if (OperatingSystem.IsLinux())
        {
            _ = OpenLibrary("libstdc++.so.6", LazyAndGlobal);
        }
    }

    /// <summary>Copies and frees a string that RocksDB has allocated, such as the error message of a call.</summary>
    /// <returns>Null for a null pointer, which is the error of a call that succeeded.</returns>
    /// <remarks>On Windows, the runtime's marshaller would free it with COM's allocator and not RocksDB's.</remarks>
    public static string? ConsumeString(nint text)
    {
        if (text == 0)
        {
            return null;
        }

        var copy = Utf8StringMarshaller.ConvertToManaged((byte*)text);
        rocksdb_free(text);
        return copy;
    }

    /// <summary>Copies the value that a lookup has returned; null if it has returned none.</summary>
    public static byte[]? CopyValue(nint slice) => slice == 0
        ? null
        : new ReadOnlySpan<byte>(rocksdb_pinnableslice_value(slice, out var length), (int)length).ToArray();

    [LibraryImport(Library)]
    public static partial nint rocksdb_lru_cache_options_create();

    [LibraryImport(Library)]
    public static partial void rocksdb_lru_cache_options_destroy(nint options);

    [LibraryImport(Library)]
    public static partial void rocksdb_lru_cache_options_set_capacity(nint options, nint capacity);

    [LibraryImport(Library)]
    public static partial void rocksdb_lru_cache_options_set_num_shard_bits(nint options, int bits);

    [LibraryImport(Library)]
    public static partial nint rocksdb_cache_create_lru_opts(nint options);

    [LibraryImport(Library)]
    public static partial void rocksdb_cache_destroy(nint cache);

    [LibraryImport(Library)]
    public static partial void rocksdb_cache_set_capacity(nint cache, nint capacity);

    [LibraryImport(Library)]
    public static partial nint rocksdb_block_based_options_create();

    [LibraryImport(Library)]
    public static partial void rocksdb_block_based_options_destroy(nint options);

    [LibraryImport(Library)]
    public static partial void rocksdb_block_based_options_set_block_cache(nint options, nint cache);

    [LibraryImport(Library)]
    public static partial void rocksdb_options_set_block_based_table_factory(nint options, nint tableOptions);

    [LibraryImport(Library)]
    public static partial nint rocksdb_options_create();

    [LibraryImport(Library)]
    public static partial void rocksdb_options_destroy(nint options);

    [LibraryImport(Library, StringMarshalling = StringMarshalling.Utf8)]
    public static partial int rocksdb_property_int_cf(nint db, nint family, string name, out long value);

    [LibraryImport(Library, StringMarshalling = StringMarshalling.Utf8)]
    public static partial nint rocksdb_property_value_cf(nint db, nint family, string name);

    [LibraryImport(Library)]
    public static partial void rocksdb_approximate_sizes_cf(
        nint db,
        nint family,
        int count,
        byte** starts,
        nint* startLengths,
        byte** ends,
        nint* endLengths,
        out long sizes,
        out nint error);

    [LibraryImport(Library)]
    public static partial void rocksdb_compact_range_cf(
        nint db, nint family, [In] byte[]? start, nint startLength, [In] byte[]? end, nint endLength);

    [LibraryImport(Library)]
    public static partial void rocksdb_compact_range_cf_opt(
        nint db, nint family, nint options, nint start, nint startLength, nint end, nint endLength);

    [LibraryImport(Library)]
    public static partial nint rocksdb_compactoptions_create();

    [LibraryImport(Library)]
    public static partial void rocksdb_compactoptions_destroy(nint options);

    [LibraryImport(Library)]
    public static partial void rocksdb_compactoptions_set_bottommost_level_compaction(nint options, byte value);

    [LibraryImport(Library)]
    public static partial void rocksdb_compactoptions_set_blob_garbage_collection_policy(nint options, int value);

    [LibraryImport(Library)]
    public static partial void rocksdb_compactoptions_set_blob_garbage_collection_age_cutoff(
        nint options, double value);

    [LibraryImport(Library)]
    public static partial void rocksdb_disable_manual_compaction(nint db);

    [LibraryImport(Library, StringMarshalling = StringMarshalling.Utf8)]
    public static partial void rocksdb_set_options_cf(
        nint db, nint family, int count, [In] string[] names, [In] string[] values, out nint error);

    [LibraryImport(Library)]
    public static partial void rocksdb_cancel_all_background_work(nint db, byte wait);

    [LibraryImport(Library)]
    public static partial nint rocksdb_flushoptions_create();

    [LibraryImport(Library)]
    public static partial void rocksdb_flush_cfs(
        nint db, nint options, [In] nint[] families, int count, out nint error);

    [LibraryImport(Library, StringMarshalling = StringMarshalling.Utf8)]
    public static partial void rocksdb_get_options_from_string(
        nint options, string text, nint newOptions, out nint error);

    [LibraryImport(Library, StringMarshalling = StringMarshalling.Utf8)]
    public static partial nint rocksdb_open_column_families(
        nint options,
        string path,
        int count,
        [In] string[] names,
        [In] nint[] familyOptions,
        [Out] nint[] handles,
        out nint error);

    [LibraryImport(Library)]
    public static partial void rocksdb_column_family_handle_destroy(nint handle);

    [LibraryImport(Library)]
    public static partial void rocksdb_close(nint db);

    [LibraryImport(Library)]
    public static partial void rocksdb_free(nint memory);

    [LibraryImport(Library)]
    public static partial nint rocksdb_writeoptions_create();

    [LibraryImport(Library)]
    public static partial void rocksdb_writeoptions_set_sync(nint options, byte value);

    [LibraryImport(Library)]
    public static partial nint rocksdb_writebatch_create();

    [LibraryImport(Library)]
    public static partial void rocksdb_writebatch_destroy(nint batch);

    [LibraryImport(Library)]
    public static partial void rocksdb_writebatch_put_cf(
        nint batch, nint family, ReadOnlySpan<byte> key, nint keyLength, ReadOnlySpan<byte> value, nint length);

    [LibraryImport(Library)]
    public static partial void rocksdb_writebatch_delete_cf(
        nint batch, nint family, ReadOnlySpan<byte> key, nint keyLength);

    [LibraryImport(Library)]
    public static partial void rocksdb_writebatch_delete_range_cf(
        nint batch, nint family, ReadOnlySpan<byte> from, nint fromLength, ReadOnlySpan<byte> end, nint endLength);

    [LibraryImport(Library)]
    public static partial void rocksdb_write(nint db, nint options, nint batch, out nint error);

    [LibraryImport(Library)]
    public static partial void rocksdb_delete_file_in_range_cf(
        nint db,
        nint family,
        ReadOnlySpan<byte> from,
        nint fromLength,
        ReadOnlySpan<byte> end,
        nint endLength,
        out nint error);

    [LibraryImport(Library)]
    public static partial nint rocksdb_livefiles_storage_info_options_create();

    [LibraryImport(Library)]
    public static partial void rocksdb_livefiles_storage_info_options_destroy(nint options);

    [LibraryImport(Library)]
    public static partial void rocksdb_livefiles_storage_info_options_set_include_checksum_info(
        nint options, byte value);

    [LibraryImport(Library)]
    public static partial void rocksdb_livefiles_storage_info_options_set_wal_size_for_flush(nint options, ulong bytes);

    [LibraryImport(Library)]
    public static partial nint rocksdb_get_livefiles_storage_info(nint db, nint options, out nint error);

    [LibraryImport(Library)]
    public static partial void rocksdb_livefiles_storage_info_destroy(nint list);

    [LibraryImport(Library)]
    public static partial nint rocksdb_livefiles_storage_info_count(nint list);

    [LibraryImport(Library)]
    public static partial byte* rocksdb_livefiles_storage_info_directory(nint list, nint index);

    [LibraryImport(Library)]
    public static partial byte* rocksdb_livefiles_storage_info_relative_filename(nint list, nint index);

    [LibraryImport(Library)]
    public static partial long rocksdb_livefiles_storage_info_file_number(nint list, nint index);

    [LibraryImport(Library)]
    public static partial ulong rocksdb_livefiles_storage_info_size(nint list, nint index);

    [LibraryImport(Library)]
    public static partial byte* rocksdb_livefiles_storage_info_file_checksum(nint list, nint index);

    [LibraryImport(Library)]
    public static partial byte* rocksdb_livefiles_storage_info_file_checksum_func_name(nint list, nint index);

    [LibraryImport(Library)]
    public static partial nint rocksdb_envoptions_create();

    [LibraryImport(Library)]
    public static partial nint rocksdb_sstfilewriter_create(nint environment, nint options);

    [LibraryImport(Library)]
    public static partial void rocksdb_sstfilewriter_destroy(nint writer);

    [LibraryImport(Library, StringMarshalling = StringMarshalling.Utf8)]
    public static partial void rocksdb_sstfilewriter_open(nint writer, string path, out nint error);

    [LibraryImport(Library)]
    public static partial void rocksdb_sstfilewriter_put(
        nint writer, ReadOnlySpan<byte> key, nint keyLength, ReadOnlySpan<byte> value, nint length, out nint error);

    [LibraryImport(Library)]
    public static partial void rocksdb_sstfilewriter_delete(
        nint writer, ReadOnlySpan<byte> key, nint keyLength, out nint error);

    [LibraryImport(Library)]
    public static partial void rocksdb_sstfilewriter_finish(nint writer, out nint error);

    [LibraryImport(Library)]
    public static partial nint rocksdb_ingestexternalfileoptions_create();

    [LibraryImport(Library)]
    public static partial void rocksdb_ingestexternalfileoptions_set_move_files(nint options, byte value);

    [LibraryImport(Library, StringMarshalling = StringMarshalling.Utf8)]
    public static partial void rocksdb_ingest_external_file_cf(
        nint db, nint family, [In] string[] paths, nint count, nint options, out nint error);

    [LibraryImport(Library)]
    public static partial long rocksdb_get_latest_sequence_number(nint db);

    [LibraryImport(Library)]
    public static partial nint rocksdb_create_snapshot(nint database);

    [LibraryImport(Library)]
    public static partial void rocksdb_release_snapshot(nint database, nint snapshot);

    [LibraryImport(Library)]
    public static partial nint rocksdb_readoptions_create();

    [LibraryImport(Library)]
    public static partial void rocksdb_readoptions_set_snapshot(nint options, nint snapshot);

    [LibraryImport(Library)]
    public static partial void rocksdb_readoptions_destroy(nint options);

    [LibraryImport(Library)]
    public static partial void rocksdb_readoptions_set_iterate_lower_bound(nint options, byte* key, nint keyLength);

    [LibraryImport(Library)]
    public static partial void rocksdb_readoptions_set_iterate_upper_bound(nint options, byte* key, nint keyLength);

    [LibraryImport(Library)]
    public static partial void rocksdb_readoptions_set_max_skippable_internal_keys(nint options, long count);

    [LibraryImport(Library)]
    public static partial void rocksdb_readoptions_set_fill_cache(nint options, byte value);

    [LibraryImport(Library)]
    public static partial void rocksdb_readoptions_set_allow_unprepared_value(nint options, byte value);

    [LibraryImport(Library)]
    public static partial void rocksdb_readoptions_set_ignore_range_deletions(nint options, byte value);

    [LibraryImport(Library)]
    public static partial void rocksdb_readoptions_set_read_tier(nint options, int value);

    [LibraryImport(Library)]
    public static partial nint rocksdb_get_pinned_cf(
        nint db, nint options, nint family, ReadOnlySpan<byte> key, nint keyLength, out nint error);

    [LibraryImport(Library)]
    public static partial void rocksdb_batched_multi_get_cf(
        nint db,
        nint options,
        nint family,
        nint count,
        [In] nint[] keys,
        [In] nint[] keyLengths,
        [In, Out] nint[] slices,
        nint* errors,
        byte isSorted);

    [LibraryImport(Library)]
    public static partial byte* rocksdb_pinnableslice_value(nint slice, out nint length);

    [LibraryImport(Library)]
    public static partial void rocksdb_pinnableslice_destroy(nint slice);

    [LibraryImport(Library)]
    public static partial nint rocksdb_create_iterator_cf(nint db, nint options, nint family);

    [LibraryImport(Library)]
    public static partial void rocksdb_iter_destroy(nint iterator);

    [LibraryImport(Library)]
    public static partial byte rocksdb_iter_valid(nint iterator);

    [LibraryImport(Library)]
    public static partial void rocksdb_iter_seek(nint iterator, ReadOnlySpan<byte> key, nint keyLength);

    [LibraryImport(Library)]
    public static partial void rocksdb_iter_seek_to_first(nint iterator);

    [LibraryImport(Library)]
    public static partial void rocksdb_iter_seek_to_last(nint iterator);

    [LibraryImport(Library)]
    public static partial void rocksdb_iter_next(nint iterator);

    [LibraryImport(Library)]
    public static partial void rocksdb_iter_prev(nint iterator);

    [LibraryImport(Library)]
    public static partial byte* rocksdb_iter_key(nint iterator, out nint length);

    [LibraryImport(Library)]
    public static partial byte* rocksdb_iter_value(nint iterator, out nint length);

    [LibraryImport(Library)]
    public static partial void rocksdb_iter_get_error(nint iterator, out nint error);

    [LibraryImport("libdl.so.2", EntryPoint = "dlopen", StringMarshalling = StringMarshalling.Utf8)]
    private static partial nint OpenLibrary(string name, int flags);
}
