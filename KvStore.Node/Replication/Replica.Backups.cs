using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <content>What continuous backups read. All of it is committed, so it is correct whoever leads by now.</content>
internal sealed partial class Replica
{
    /// <summary>Opens the committed entries in an inclusive range; null if the first one has been compacted.</summary>
    /// <exception cref="StorageException">The replica is halted.</exception>
    public LogReader? OpenCommittedLog(long firstIndex, long lastIndex = long.MaxValue)
    {
        ThrowIfHalted();
        var committedIndex = BugInjection.IsActive(InjectedBug.ArchivesUncommittedEntries)
            ? _raft.PersistedIndex
            : Math.Min(_raft.CommitIndex, _raft.PersistedIndex);
        return firstIndex < _raft.FirstIndex ? null : _store.OpenLog(firstIndex, Math.Min(lastIndex, committedIndex));
    }

    /// <inheritdoc cref="NodeStore.GetApplyTarget"/>
    public long GetApplyTarget(long index) => _store.GetApplyTarget(index);

    /// <inheritdoc cref="NodeStore.OpenAppliedBackup"/>
    /// <exception cref="StorageException">The replica is halted, or its data is known to be wrong.</exception>
    public SnapshotReader OpenAppliedBackup(int chunkBytes)
    {
        ThrowIfHalted();
        return Damage is null
            ? _store.OpenAppliedBackup(_clock.NowMs, chunkBytes)
            : throw new StorageException($"The data of {_options.NodeId} is damaged, so it is not backed up.");
    }
}
