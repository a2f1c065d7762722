using static KvStore.Storage.RocksDbNative;

namespace KvStore.Storage;

/// <summary>
/// Writes sorted rows to SST files for ingestion. See <see cref="IStorageEngine.CreateSortedBatch"/>.
/// </summary>
internal sealed class RocksDbSstBatch(
    RocksDbDatabase database, ColumnFamily family, byte splitAt, string directory, bool isSnapshot) : IStorageBatch
{
    private const int MaxMemtableBytes = 8 << 20;

    private static readonly nint EnvOptions = rocksdb_envoptions_create();

    private readonly List<string> _paths = [];
    private nint _writer;
    private bool _isAfterSplit;

    public ColumnFamily Family => family;

    public void Put(ColumnFamily family, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
        rocksdb_sstfilewriter_put(GetWriter(key), key, key.Length, value, value.Length, out var error);
        RocksDbErrors.ThrowIfFailed(error);
    }

    public void Delete(ColumnFamily family, ReadOnlySpan<byte> key)
    {
        rocksdb_sstfilewriter_delete(GetWriter(key), key, key.Length, out var error);
        RocksDbErrors.ThrowIfFailed(error);
    }

    public void DeleteRange(ColumnFamily family, ReadOnlySpan<byte> from, ReadOnlySpan<byte> end) =>
        throw new NotSupportedException();

    public void Seal()
    {
        Finish();

        // Ingestion first persists a memtable that overlaps the files, and the committing thread would wait for that.
        if (database.GetMemtableBytes(family) > MaxMemtableBytes)
        {
            database.PersistMemtables();
        }
    }

    /// <summary>Completes the current file and returns the paths of all files written so far.</summary>
    public string[] Finish()
    {
        if (_writer != 0)
        {
            rocksdb_sstfilewriter_finish(_writer, out var error);
            RocksDbErrors.ThrowIfFailed(error);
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
        var isAfterSplit = key[0] >= splitAt;
        if (_writer == 0 || isAfterSplit != _isAfterSplit)
        {
            Finish();
            _isAfterSplit = isAfterSplit;
            _paths.Add(Path.Combine(directory, Guid.NewGuid().ToString()));
            var options = isSnapshot ? database.SstOptions : database.Level0SstOptions;
            _writer = rocksdb_sstfilewriter_create(EnvOptions, options);
            rocksdb_sstfilewriter_open(_writer, _paths[^1], out var error);
            RocksDbErrors.ThrowIfFailed(error);
        }

        return _writer;
    }
}
