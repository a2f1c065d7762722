using KvStore.Node.Configuration;
using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// The decisions that Raft leaves to its driver: who should lead, how much log to keep, and whether more data fits.
/// They affect availability, never safety. This class runs them at the right points of a step, and gives Raft the
/// <see cref="NodeHealth"/> from which the peers' policies decide. Used only on the replication loop.
/// </summary>
internal sealed class ReplicaPolicies
{
    private readonly RaftNode _raft;
    private readonly LateCommitDetector _commits;

    public ReplicaPolicies(ReplicaOptions options, NodeStore store, RaftNode raft, Alarms alarms)
    {
        _raft = raft;
        Retention = new LogRetention(options.Limits, store, raft);
        Quota = new DiskQuota(options, store, raft.Status, Retention, alarms);
        _commits = new LateCommitDetector(raft.Status, options.WriteTimeout);
        Leadership = new LeadershipPolicy(options.NodeId, raft, Quota, Disk, _commits);
    }

    public SlowDiskDetector Disk { get; } = new();

    public LogRetention Retention { get; }

    public BackupTimes Backups { get; } = new();

    public DiskQuota Quota { get; }

    public LeadershipPolicy Leadership { get; }

    /// <summary>Runs after the inputs, so that the headroom refers to the match index that is reported.</summary>
    public void BeforeReady()
    {
        _commits.Update();
        Backups.LearnFromPeers(_raft.Status);
        var isUnfit = Leadership.IsUnfitToLead || _commits.ShouldAvoidLeadership;
        _raft.Health = new NodeHealth(
            isUnfit,
            Quota.OwnHeadroomBytes,
            Retention.ArchivedIndex,
            Quota.OwnOverdraftBytes,
            Backups.SnapshotTimeMs,
            Backups.ArchivedUntilMs);
        Retention.CompactIfDue();
        Leadership.TransferIfDue();
    }

    /// <summary>Runs for each event of the step's <see cref="Ready"/>.</summary>
    public void OnEvent(RaftEvent raftEvent)
    {
        if (raftEvent is RaftEvent.BecameLeader)
        {
            Quota.Followers.OnBecameLeader();
        }

        Leadership.OnEvent(raftEvent);
    }

    /// <summary>Runs after <see cref="RaftNode.Advance"/>.</summary>
    /// <param name="syncTime">The duration of the step's fsync; null if there was none.</param>
    public void AfterAdvance(TimeSpan? syncTime)
    {
        Disk.Record(syncTime, _raft.Status.Now);
        Retention.OnPersisted();
        Leadership.RetryIfDue();
    }
}
