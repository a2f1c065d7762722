using KvStore.Node.Configuration;
using KvStore.Node.Runtime;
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
    private readonly NodeStore _store;

    public ReplicaPolicies(ReplicaOptions options, NodeStore store, RaftNode raft, IPeerNetwork network, Alarms alarms)
    {
        _raft = raft;
        _store = store;
        Retention = new LogRetention(options.Limits, store, raft);
        Quota = new DiskQuota(options, store, raft.Status, Retention, alarms);
        Fitness = new FitnessExchange(options, raft, Disk, network);
        Leadership = new LeadershipPolicy(options, raft, Quota, Disk, Fitness);
    }

    public SyncMonitor Disk { get; } = new();

    public FitnessExchange Fitness { get; }

    public LogRetention Retention { get; }

    public BackupTimes Backups { get; } = new();

    public DiskQuota Quota { get; }

    public LeadershipPolicy Leadership { get; }

    /// <summary>Runs after the inputs, so that the headroom refers to the match index that is reported.</summary>
    public void BeforeReady()
    {
        Backups.LearnFromPeers(_raft.Status);
        _raft.Health = new NodeHealth(
            Leadership.AreClientsStalled,
            Quota.OwnHeadroomBytes,
            Retention.ArchivedIndex,
            Quota.OwnOverdraftBytes,
            Backups.SnapshotTimeMs,
            Backups.ArchivedUntilMs);
        Retention.CompactIfDue();
        Leadership.TransferIfDue();
        Fitness.SendIfDue();
        if (Disk.NeedsSample(_raft.Status.Now))
        {
            _store.RequestSync();
        }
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
    /// <param name="now">The monotonic time after that fsync.</param>
    public void AfterAdvance(TimeSpan? syncTime, TimeSpan now)
    {
        if (syncTime is { } duration)
        {
            Disk.Record(duration, now);
        }

        Retention.OnPersisted();
        Leadership.TransferIfDue(); // A leader that resigns tries the next follower as soon as a transfer has failed.
    }
}
