namespace KvStore.Storage;

/// <summary>The column families of a node's store.</summary>
internal enum ColumnFamily
{
    /// <summary>
    /// Index of the last entry and how many there are (8 and 4 bytes, big-endian) → a batch of entries, as it came.
    /// </summary>
    Log,

    /// <summary>
    /// Key → version, when it ends, and value (<see cref="StateRow"/>). After a zero byte: when a key ends, and it.
    /// </summary>
    StateA,

    /// <summary>The same. One of the two is the state; the other is empty, or takes in a snapshot.</summary>
    StateB,

    /// <summary>Names → ids, term and vote, how far the state is, what stands with it.</summary>
    Meta,
}

/// <summary>
/// The narrow ordered key-value engine that a replica stands on. RocksDB in production; in the simulation an ordered
/// map whose disk forgets what was not synced. Keys are ordered bytewise, unsigned.
/// </summary>
internal interface IStorageEngine : IDisposable
{
    /// <summary>The value under <paramref name="key"/>, or null when there is none.</summary>
    byte[]? Get(ColumnFamily family, ReadOnlySpan<byte> key);

    /// <summary>The same without the disk.</summary>
    /// <returns>False when only the disk knows.</returns>
    bool TryGet(ColumnFamily family, ReadOnlySpan<byte> key, out byte[]? value);

    /// <summary>The rows of a family as they are now; later commits do not change them.</summary>
    /// <param name="fillCache">Whether what is read stays in memory, in place of what was read before.</param>
    /// <param name="cacheOnly">
    /// Whether it ends with a <see cref="OffloadRequiredException"/> where only the disk knows.
    /// </param>
    IStorageView OpenView(ColumnFamily family, bool fillCache = false, bool cacheOnly = false);

    /// <summary>An empty batch; it takes effect in <see cref="Commit"/> and not before.</summary>
    IStorageBatch CreateBatch();

    /// <summary>
    /// An empty batch for many rows of one family, which must come in the order of their keys. It costs a fraction of
    /// the other one, and is durable after its <see cref="Commit"/> in any case, with all that was committed before;
    /// but each takes a few milliseconds.
    /// </summary>
    IStorageBatch CreateSortedBatch(ColumnFamily family);

    /// <summary>Applies the batch as a whole. Nothing of it is visible to a reader before that.</summary>
    /// <param name="sync">
    /// Whether it is fsynced when this returns (DURABLE). Else it is durable with the next synced one; a crash before
    /// that may take it away, but never together with keeping a batch that came later.
    /// </param>
    /// <exception cref="StorageException">Nobody knows whether it is on disk: the process must end.</exception>
    void Commit(IStorageBatch batch, bool sync = true);

    /// <summary>
    /// Deletes the files that hold nothing but keys before <paramref name="end"/>, at once and for good.
    /// </summary>
    void DeleteFiles(ColumnFamily family, ReadOnlySpan<byte> end);
}

/// <summary>Changes that take effect together, in the order in which they were made.</summary>
internal interface IStorageBatch : IDisposable
{
    void Put(ColumnFamily family, ReadOnlySpan<byte> key, ReadOnlySpan<byte> value);

    void Delete(ColumnFamily family, ReadOnlySpan<byte> key);

    /// <summary>Removes every key from <paramref name="from"/> on, up to and without <paramref name="end"/>.</summary>
    void DeleteRange(ColumnFamily family, ReadOnlySpan<byte> from, ReadOnlySpan<byte> end);
}

/// <summary>One family as of one moment; one thread at a time may read it.</summary>
internal interface IStorageView : IDisposable
{
    /// <summary>The rows from a key on, in the order of the keys. Whoever asks again ends the reading before.</summary>
    /// <param name="maxValueBytes">How much is needed of each value.</param>
    /// <exception cref="StorageException">The engine could not read on.</exception>
    IEnumerable<(byte[] Key, byte[] Value)> Rows(ReadOnlyMemory<byte> from = default, int maxValueBytes = int.MaxValue);

    /// <summary>The same backwards, from the last row before a key on.</summary>
    IEnumerable<(byte[] Key, byte[] Value)> RowsBefore(ReadOnlyMemory<byte> end);

    /// <summary>Shows the rows from a key on without copying them.</summary>
    /// <param name="visit">Takes a key and its value, and says whether it wants more.</param>
    /// <returns>The key that would come next; null for none.</returns>
    byte[]? Visit(ReadOnlySpan<byte> from, Func<ReadOnlySpan<byte>, ReadOnlySpan<byte>, bool> visit);
}

/// <summary>The engine failed, or what it holds is not what a replica writes.</summary>
internal class StorageException(string message, Exception? inner = null) : Exception(message, inner);
