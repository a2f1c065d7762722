namespace KvStore.Storage;

/// <summary>
/// The changes that the next commit makes durable. The log, the state machine and the hard state share it, so that one
/// step of the replication loop takes one fsync.
/// </summary>
internal sealed class PendingBatch(IStorageEngine engine) : IDisposable
{
    private IStorageBatch? _changes;

    public bool IsEmpty => _changes is null;

    /// <summary>The batch to which changes are added. It is created on first use.</summary>
    public IStorageBatch Changes => _changes ??= engine.CreateBatch();

    /// <summary>Commits the changes with an fsync, and starts over.</summary>
    /// <exception cref="StorageException">The state of the disk is unknown. No write may follow.</exception>
    public void Commit()
    {
        engine.Commit(Changes, sync: true);
        _changes!.Dispose();
        _changes = null;
    }

    public void Dispose() => _changes?.Dispose();
}
