using System.Runtime.InteropServices.Marshalling;
using static KvStore.Storage.RocksDbNative;

namespace KvStore.Storage;

/// <content>
/// Lists the database's files for the scrub. RocksDB's own <c>VerifyFileChecksums</c> cannot be throttled, canceled or
/// resumed, and keeps deleted files on disk until it returns.
/// </content>
internal sealed unsafe partial class RocksDbEngine
{
    public IReadOnlyList<LiveFile> ListFiles(bool persistMemtables)
    {
        using var lease = _handle.AcquireLease();
        var options = rocksdb_livefiles_storage_info_options_create();
        rocksdb_livefiles_storage_info_options_set_include_checksum_info(options, 1);
        rocksdb_livefiles_storage_info_options_set_wal_size_for_flush(options, persistMemtables ? 0 : ulong.MaxValue);
        var list = rocksdb_get_livefiles_storage_info(_db, options, out var error);
        rocksdb_livefiles_storage_info_options_destroy(options);
        ThrowIfError(error);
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
}
