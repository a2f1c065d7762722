namespace KvStore.Storage;

/// <summary>
/// An engine that is always empty. A node whose store cannot be opened runs on it, so that it can still report its
/// problem (see <see cref="StoreState.Placeholder"/>). Having no state, it serves as its own views and batches.
/// </summary>
internal sealed class PlaceholderEngine : IStorageEngine, IStorageView, IStorageBatch
{
    public Action<CorruptionException>? OnCorruption { get; set; }

    public byte[]? Get(ColumnFamily family, ReadOnlySpan<byte> key) => null;

    public bool TryGet(ColumnFamily family, ReadOnlySpan<byte> key, out byte[]? value)
    {
        value = null;
        return true;
    }

    public IStorageView OpenView(ColumnFamily family) => this;

    public IStorageReader OpenReader() => this;

    public void Scan(ColumnFamily family, byte[] start, byte[] end, bool isReverse, bool cacheOnly, RowVisitor visit)
    {
    }

    public IStorageBatch CreateBatch() => this;

    public IStorageBatch CreateSortedBatch(ColumnFamily family, byte splitAt, bool isSnapshot) => this;

    public void Commit(IStorageBatch batch, bool sync)
    {
    }

    public void DeleteFiles(ColumnFamily family, ReadOnlySpan<byte> end)
    {
    }

    public IEnumerable<(byte[] Key, byte[] Value)> Rows(ReadOnlyMemory<byte> from) => [];

    public byte[]? Visit(ReadOnlySpan<byte> from, RowVisitor visit) => null;

    public void Put(ColumnFamily family, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
    {
    }

    public void Delete(ColumnFamily family, ReadOnlySpan<byte> key)
    {
    }

    public void DeleteRange(ColumnFamily family, ReadOnlySpan<byte> from, ReadOnlySpan<byte> end)
    {
    }

    public void Dispose()
    {
    }
}
