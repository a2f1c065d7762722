using static KvStore.Storage.RocksDbNative;

namespace KvStore.Storage;

/// <summary>A native write batch, which also lists its range tombstones for the <see cref="SpaceReclaimer"/>.</summary>
internal sealed class RocksDbWriteBatch(nint[] families) : IStorageBatch
{
    public nint Handle { get; } = rocksdb_writebatch_create();

    public List<DeletedRange>? DeletedRanges { get; private set; }

    public void Put(ColumnFamily family, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value) =>
        rocksdb_writebatch_put_cf(Handle, families[(int)family], key, key.Length, value, value.Length);

    public void Delete(ColumnFamily family, ReadOnlySpan<byte> key) =>
        rocksdb_writebatch_delete_cf(Handle, families[(int)family], key, key.Length);

    public void DeleteRange(ColumnFamily family, ReadOnlySpan<byte> from, ReadOnlySpan<byte> end)
    {
        rocksdb_writebatch_delete_range_cf(Handle, families[(int)family], from, from.Length, end, end.Length);
        DeletedRanges ??= [];
        DeletedRanges.Add(new DeletedRange(family, from.ToArray(), end.ToArray()));
    }

    public void Dispose() => rocksdb_writebatch_destroy(Handle);
}
