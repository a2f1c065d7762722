namespace KvStore.Storage;

/// <summary>
/// The ordered key-value engine under a node's store. Keys are compared as unsigned bytes. Production uses
/// RocksDB; the simulation uses an in-memory map that loses unsynced writes in a crash.
/// </summary>
internal interface IStorageEngine : IStorageReader
{
    /// <summary>The kind of bulk load that is in progress, if any. Thread-safe.</summary>
    BulkLoad BulkLoad => BulkLoad.None;

    /// <summary>
    /// The size from which values are stored in blob files, apart from their keys, so that compactions do not rewrite
    /// them; <see cref="int.MaxValue"/> if none are. Thread-safe.
    /// </summary>
    int MinBlobBytes => int.MaxValue;

    /// <summary>The least number of fsyncs, one after another, that committing a sorted batch takes.</summary>
    int SyncsPerIngestion => 2;

    /// <summary>Identifies the <see cref="Commit"/> in progress; 0 if there is none. Thread-safe.</summary>
    long PendingCommitNumber => 0;

    /// <summary>Called by the thread whose read meets corrupt data, before the read throws.</summary>
    Action<CorruptionException>? OnCorruption { set; }

    /// <summary>Completes once the engine is disposed and its last view is released. Thread-safe.</summary>
    Task Closed => Task.CompletedTask;

    /// <summary>Measures the memory that the engine holds. Thread-safe.</summary>
    EngineMemory MeasureMemory() => default;

    /// <summary>Measures the volume and the state machine, without reading any rows. Thread-safe.</summary>
    /// <param name="state">The column family that holds the state machine.</param>
    /// <returns>Null if the size of the volume is unknown or unlimited, and no quota can apply.</returns>
    DiskUsage? MeasureDisk(ColumnFamily state) => null;

    /// <summary>Tells the engine what the latest commit to the state machine did, so it can plan compactions.</summary>
    void OnApplied(ColumnFamily state, AppliedBytes bytes)
    {
    }

    /// <summary>Sets whether space is so short that the engine should compact even for a small gain.</summary>
    void SetShortOfSpace(bool isNearQuota, bool isDiskLow)
    {
    }

    /// <summary>Lets the engine ask, on any thread, whether compactions should rest for the clients' sake.</summary>
    void ObserveLoad(Func<bool> isBusy)
    {
    }

    /// <summary>Sets whether nobody reads the state machine, so that the engine may put compactions off.</summary>
    /// <remarks>Thread-safe.</remarks>
    void SetUnread(bool isUnread)
    {
    }

    /// <summary>Looks up many keys, faster than one by one. They need not be read at one point in time.</summary>
    /// <returns>The value of each key, or null for a key that does not exist.</returns>
    /// <exception cref="StorageException">The engine failed to read.</exception>
    byte[]?[] GetMany(ColumnFamily family, IReadOnlyList<ReadOnlyMemory<byte>> keys) =>
        [.. keys.Select(key => Get(family, key.Span))];

    /// <summary>Looks up a key in the engine's memory only, without blocking on disk.</summary>
    /// <param name="value">The value, or null if the key is known not to exist.</param>
    /// <returns>False if the lookup needs a disk read.</returns>
    bool TryGet(ColumnFamily family, ReadOnlySpan<byte> key, out byte[]? value);

    /// <summary>Opens a point-in-time view of a column family. Later commits do not affect the view.</summary>
    /// <remarks>It is meant for reading everything once, so it bypasses the block cache.</remarks>
    IStorageView OpenView(ColumnFamily family);

    /// <summary>Opens a reader that later commits do not affect. Dispose it soon: it keeps old rows on disk.</summary>
    IStorageReader OpenReader();

    /// <summary>Lists the files that hold the data and have checksums. It can block on the disk. Thread-safe.</summary>
    /// <param name="persistMemtables">
    /// Whether to move the contents of the write-ahead log into such files first.
    /// </param>
    /// <exception cref="StorageException">The engine failed.</exception>
    IReadOnlyList<LiveFile> ListFiles(bool persistMemtables) => [];

    /// <summary>Creates an empty write batch, which has no effect until it is committed.</summary>
    IStorageBatch CreateBatch();

    /// <summary>
    /// Creates an empty batch for bulk loading one column family (SST file ingestion in RocksDB). Rows must be added
    /// in key order, and range deletions are not supported. Each row is much cheaper than in a regular batch, but the
    /// commit takes a few milliseconds. The commit is always durable and also makes all earlier commits durable.
    /// </summary>
    /// <param name="splitAt">
    /// Keys that start with this byte or a higher one get a file of their own. If such keys increase over time, the
    /// file overlaps no existing one and never needs to be compacted.
    /// </param>
    /// <param name="isSnapshot">Whether the rows overlap no others, so that their files will stay as they are.</param>
    IStorageBatch CreateSortedBatch(ColumnFamily family, byte splitAt, bool isSnapshot = false);

    /// <summary>Applies a batch atomically.</summary>
    /// <param name="sync">
    /// True to fsync before returning. An unsynced batch becomes durable with the next synced one. A crash before
    /// that can lose it, but only together with every batch committed after it.
    /// </param>
    /// <exception cref="StorageException">The batch may or may not be on disk. No write may follow.</exception>
    void Commit(IStorageBatch batch, bool sync = true);

    /// <summary>
    /// Immediately and permanently deletes the files that contain only keys before <paramref name="end"/>. Such keys
    /// remain readable if they share a file with later keys.
    /// </summary>
    void DeleteFiles(ColumnFamily family, ReadOnlySpan<byte> end);
}
