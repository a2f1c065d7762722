namespace KvStore.Storage;

/// <summary>
/// A node's <c>DATA_DIR</c>. It can be a mount point, so a damaged database is set aside inside it, by one rename.
/// </summary>
/// <param name="cacheBytes">The memory for the store's caches.</param>
/// <param name="reservedBytes">The free space below which writes are refused; null if it follows the data.</param>
/// <param name="quotaBytes">The limit on the size of the data; null for none.</param>
public sealed class DataDirectory(
    string path, string nodeId, long cacheBytes, long? reservedBytes, long? quotaBytes = null) : IDataDirectory
{
    /// <summary>The folder with the database.</summary>
    public const string DatabaseName = "db";

    /// <summary>The folder with the database that was last set aside.</summary>
    public const string SetAsideName = "damaged";

    private const string MarkerName = "rebuilding";

    // Opening persists the memtables, which hold about one write buffer, and the next writes need room too.
    private const long MinRoomBytes = 16 << 20;

    // Covers what a rebuild writes between two checks of the free space.
    private const long SetAsideMarginBytes = 256 << 20;

    private static readonly TimeSpan CloseTimeout = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan LockRetryInterval = TimeSpan.FromMilliseconds(500);

    private readonly string _databasePath = Path.Combine(path, DatabaseName);
    private readonly string _setAsidePath = Path.Combine(path, SetAsideName);
    private readonly string _markerPath = Path.Combine(path, MarkerName);
    private Task _storeClosed = Task.CompletedTask;

    /// <summary>How long <see cref="Open"/> waits for another process to close the database.</summary>
    /// <remarks>After a restart, the node's previous process may still be shutting down.</remarks>
    public TimeSpan LockTimeout { get; init; } = CloseTimeout;

    /// <summary>Called when <see cref="Open"/> begins to wait for another process.</summary>
    public Action<TimeSpan>? OnWaitingForLock { get; init; }

    /// <inheritdoc/>
    public bool IsRebuilding => File.Exists(_markerPath);

    private long AvailableBytes => new DriveInfo(Path.GetFullPath(path)).AvailableFreeSpace;

    /// <summary>Returns whether a directory has a database, or is about to rebuild one that was set aside.</summary>
    public static bool HasHadStore(string directory) =>
        Directory.Exists(Path.Combine(directory, DatabaseName)) || File.Exists(Path.Combine(directory, MarkerName));

    /// <inheritdoc/>
    public NodeStore Open(bool isDamaged)
    {
        RetirementMarker.ThrowIfPresent(path);
        WaitUntilStoreIsClosed();
        try
        {
            var store = OpenWhenUnlocked(isDamaged);
            _storeClosed = store.Closed;
            if (!store.BeginsNewHistory)
            {
                return store;
            }

            using (store)
            {
                store.SkipUsedIndexes(DateTimeOffset.UtcNow.ToUnixTimeMilliseconds());
            }

            WaitUntilStoreIsClosed();
            store = OpenWhenUnlocked(isDamaged);
            _storeClosed = store.Closed;
            return store;
        }
        catch (IOException e) when (DiskFullException.IsCauseOf(e))
        {
            throw new DiskFullException(e.Message, e);
        }
    }

    /// <inheritdoc/>
    public void SetAside()
    {
        WaitUntilStoreIsClosed();
        try
        {
            if (Directory.Exists(_setAsidePath))
            {
                Directory.Delete(_setAsidePath, recursive: true);
            }

            // The marker comes first, so that no crash leaves an empty store that passes for a new node's.
            DurableFile.Write(_markerPath, []);
            Directory.Move(_databasePath, _setAsidePath);
            DurableFile.SyncDirectory(path);
        }
        catch (IOException e) when (DiskFullException.IsCauseOf(e))
        {
            throw new DiskFullException(e.Message, e);
        }
    }

    /// <inheritdoc/>
    public void EndRebuild() => File.Delete(_markerPath);

    /// <inheritdoc/>
    public bool DeleteSetAsideIfShortOfSpace()
    {
        if (!Directory.Exists(_setAsidePath)
            || AvailableBytes >= (reservedBytes ?? GetDefaultReserveBytes()) + SetAsideMarginBytes)
        {
            return false;
        }

        try
        {
            Directory.Delete(_setAsidePath, recursive: true);
            return true;
        }
        catch (IOException)
        {
            return false; // The operator is deleting it too, or the disk is failing, which the store will notice.
        }
    }

    /// <inheritdoc/>
    public bool HasRoom()
    {
        try
        {
            if (Directory.Exists(path) && AvailableBytes < MinRoomBytes)
            {
                return false;
            }

            // The free space shows neither a user's quota nor a lack of inodes.
            DurableFile.CreateDirectory(path);
            using var probe = File.OpenHandle(
                Path.Combine(path, "probe"),
                FileMode.Create,
                FileAccess.Write,
                options: FileOptions.DeleteOnClose,
                preallocationSize: MinRoomBytes);
            return true;
        }
        catch (IOException)
        {
            return false;
        }
    }

    private NodeStore OpenWhenUnlocked(bool isDamaged)
    {
        for (var waited = TimeSpan.Zero; ; waited += LockRetryInterval)
        {
            try
            {
                return NodeStore.Open(path, nodeId, cacheBytes, isDamaged, quotaBytes);
            }
            catch (DatabaseLockedException) when (waited < LockTimeout)
            {
                if (waited == TimeSpan.Zero)
                {
                    OnWaitingForLock?.Invoke(LockTimeout);
                }

                Thread.Sleep(LockRetryInterval);
            }
        }
    }

    // A read that is in progress keeps the database open, and RocksDB deletes its files by path for as long as it is.
    private void WaitUntilStoreIsClosed()
    {
        if (!_storeClosed.Wait(CloseTimeout))
        {
            throw new StorageException(
                $"The database in '{_databasePath}' did not close within {CloseTimeout.TotalSeconds} s.");
        }
    }

    // The reserve grows with the blob files. A file's length is read on its first use, when it may be gone.
    private long GetDefaultReserveBytes()
    {
        var database = new DirectoryInfo(Path.Combine(path, DatabaseName));
        var blobBytes = database.Exists ? database.GetFiles("*.blob").Sum(file => file.Exists ? file.Length : 0) : 0;
        return Math.Max(DiskUsage.MaxReserveBytes, blobBytes / DiskUsage.BlobReserveDivisor);
    }
}
