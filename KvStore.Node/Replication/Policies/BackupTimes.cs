namespace KvStore.Node.Replication;

/// <summary>
/// How recent the backups are, as far as any node in contact knows. A leader that is elected while the backup target
/// is down has no other way to find out. The times are not persisted. The properties are thread-safe, and the methods
/// are used only on the replication loop.
/// </summary>
internal sealed class BackupTimes
{
    /// <inheritdoc cref="NodeHealth.BackupSnapshotTimeMs"/>
    public long SnapshotTimeMs
    {
        get => Volatile.Read(ref field);
        private set => Volatile.Write(ref field, value);
    }

    /// <inheritdoc cref="NodeHealth.ArchivedUntilMs"/>
    public long ArchivedUntilMs
    {
        get => Volatile.Read(ref field);
        private set => Volatile.Write(ref field, value);
    }

    /// <summary>Adopts the times that are later than the known ones.</summary>
    public void Advance(long snapshotTimeMs = 0, long archivedUntilMs = 0)
    {
        SnapshotTimeMs = Math.Max(SnapshotTimeMs, snapshotTimeMs);
        ArchivedUntilMs = Math.Max(ArchivedUntilMs, archivedUntilMs);
    }

    /// <summary>Adopts the leader's times or, on a leader, which may have restarted, its followers'.</summary>
    public void LearnFromPeers(RaftStatus raft)
    {
        Advance(raft.LeaderHealth.BackupSnapshotTimeMs, raft.LeaderHealth.ArchivedUntilMs);
        if (!raft.IsCheckDue)
        {
            return;
        }

        foreach (var follower in raft.Followers)
        {
            var health = follower.LastResponse?.Health ?? default;
            Advance(health.BackupSnapshotTimeMs, health.ArchivedUntilMs);
        }
    }
}
