using static KvStore.Storage.RocksDbNative;

namespace KvStore.Storage;

/// <summary>Wraps a RocksDB iterator, which sees the database as it was when the iterator was created.</summary>
internal sealed unsafe class RocksDbView(
    RocksDbDatabase database, nint iterator, RocksDbDatabase.Lease lease, bool cacheOnly = false) : IStorageView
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
    public void VisitAll(bool isReverse, RowVisitor visit)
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

    public byte[]? Visit(ReadOnlySpan<byte> from, RowVisitor visit)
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
            throw new ExecutionInterruptedException(Interruption.NeedsDisk);
        }

        database.ThrowIfReadFailed(error);
        return false;
    }
}
