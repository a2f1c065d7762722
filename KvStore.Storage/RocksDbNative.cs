using System.Runtime.InteropServices;
using System.Runtime.InteropServices.Marshalling;
using Bytes = System.ReadOnlySpan<byte>;

namespace KvStore.Storage;

/// <summary>
/// The part of RocksDB's C interface that <see cref="RocksDbEngine"/> uses, called directly and by the names of
/// <c>rocksdb/c.h</c>. The package's managed binding is left out: it emits a class for the whole interface at run time,
/// which costs every process seconds of CPU at its start and some 50 MB.
/// </summary>
internal static unsafe partial class RocksDbNative
{
    private const string C = "rocksdb";

    [LibraryImport(C)] public static partial nint rocksdb_options_create();
    [LibraryImport(C)] public static partial void rocksdb_options_destroy(nint options);
    [LibraryImport(C, StringMarshalling = StringMarshalling.Utf8)]
    public static partial void rocksdb_get_options_from_string(
        nint options, string text, nint newOptions, out nint error);
    [LibraryImport(C, StringMarshalling = StringMarshalling.Utf8)]
    public static partial nint rocksdb_open_column_families(
        nint options,
        string path,
        int count,
        [In] string[] names,
        [In] nint[] familyOptions,
        [Out] nint[] handles,
        out nint error);
    [LibraryImport(C)] public static partial void rocksdb_column_family_handle_destroy(nint handle);
    [LibraryImport(C)] public static partial void rocksdb_close(nint db);
    [LibraryImport(C)] public static partial void rocksdb_free(nint memory);
    [LibraryImport(C)] public static partial nint rocksdb_writeoptions_create();
    [LibraryImport(C)] public static partial void rocksdb_writeoptions_set_sync(nint options, byte value);
    [LibraryImport(C)] public static partial nint rocksdb_writebatch_create();
    [LibraryImport(C)] public static partial void rocksdb_writebatch_destroy(nint batch);
    [LibraryImport(C)]
    public static partial void rocksdb_writebatch_put_cf(
        nint batch, nint family, Bytes key, nint keyLength, Bytes value, nint length);
    [LibraryImport(C)]
    public static partial void rocksdb_writebatch_delete_cf(nint batch, nint family, Bytes key, nint keyLength);
    [LibraryImport(C)]
    public static partial void rocksdb_writebatch_delete_range_cf(
        nint batch, nint family, Bytes from, nint fromLength, Bytes end, nint endLength);
    [LibraryImport(C)] public static partial void rocksdb_write(nint db, nint options, nint batch, out nint error);
    [LibraryImport(C)]
    public static partial void rocksdb_delete_file_in_range_cf(
        nint db, nint family, Bytes from, nint fromLength, Bytes end, nint endLength, out nint error);
    [LibraryImport(C)] public static partial nint rocksdb_envoptions_create();
    [LibraryImport(C)] public static partial nint rocksdb_sstfilewriter_create(nint environment, nint options);
    [LibraryImport(C)] public static partial void rocksdb_sstfilewriter_destroy(nint writer);
    [LibraryImport(C, StringMarshalling = StringMarshalling.Utf8)]
    public static partial void rocksdb_sstfilewriter_open(nint writer, string path, out nint error);
    [LibraryImport(C)]
    public static partial void rocksdb_sstfilewriter_put(
        nint writer, Bytes key, nint keyLength, Bytes value, nint length, out nint error);
    [LibraryImport(C)]
    public static partial void rocksdb_sstfilewriter_delete(nint writer, Bytes key, nint keyLength, out nint error);
    [LibraryImport(C)] public static partial void rocksdb_sstfilewriter_finish(nint writer, out nint error);
    [LibraryImport(C)] public static partial nint rocksdb_ingestexternalfileoptions_create();
    [LibraryImport(C)]
    public static partial void rocksdb_ingestexternalfileoptions_set_move_files(nint options, byte value);
    [LibraryImport(C, StringMarshalling = StringMarshalling.Utf8)]
    public static partial void rocksdb_ingest_external_file_cf(
        nint db, nint family, [In] string[] paths, nint count, nint options, out nint error);
    [LibraryImport(C)] public static partial long rocksdb_get_latest_sequence_number(nint db);
    [LibraryImport(C)] public static partial nint rocksdb_readoptions_create();
    [LibraryImport(C)] public static partial void rocksdb_readoptions_set_fill_cache(nint options, byte value);
    [LibraryImport(C)] public static partial void rocksdb_readoptions_set_read_tier(nint options, int value);
    [LibraryImport(C)]
    public static partial nint rocksdb_get_pinned_cf(
        nint db, nint options, nint family, Bytes key, nint keyLength, out nint error);
    [LibraryImport(C)] public static partial byte* rocksdb_pinnableslice_value(nint slice, out nint length);
    [LibraryImport(C)] public static partial void rocksdb_pinnableslice_destroy(nint slice);
    [LibraryImport(C)] public static partial nint rocksdb_create_iterator_cf(nint db, nint options, nint family);
    [LibraryImport(C)] public static partial void rocksdb_iter_destroy(nint iterator);
    [LibraryImport(C)] public static partial byte rocksdb_iter_valid(nint iterator);
    [LibraryImport(C)] public static partial void rocksdb_iter_seek(nint iterator, Bytes key, nint keyLength);
    [LibraryImport(C)] public static partial void rocksdb_iter_seek_for_prev(nint iterator, Bytes key, nint keyLength);
    [LibraryImport(C)] public static partial void rocksdb_iter_next(nint iterator);
    [LibraryImport(C)] public static partial void rocksdb_iter_prev(nint iterator);
    [LibraryImport(C)] public static partial byte* rocksdb_iter_key(nint iterator, out nint length);
    [LibraryImport(C)] public static partial byte* rocksdb_iter_value(nint iterator, out nint length);
    [LibraryImport(C)] public static partial void rocksdb_iter_get_error(nint iterator, out nint error);

    /// <summary>Takes over an error message of a call.</summary>
    /// <returns>The message, or null when the call went well.</returns>
    public static string? ConsumeError(nint error)
    {
        var message = Utf8StringMarshaller.ConvertToManaged((byte*)error);
        rocksdb_free(error);
        return message;
    }
}
