using KvStore.Node.Configuration;
using KvStore.Node.Runtime;
using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// The part of a <see cref="Replica"/> that tells other threads about the node and the cluster. Its methods must be
/// called on the loop.
/// </summary>
internal sealed class StatusReporting
{
    private readonly RaftStatus _raft;
    private readonly WriteStatistics _statistics;

    public StatusReporting(
        ReplicaOptions options,
        NodeStore store,
        RaftStatus raft,
        WriteStatistics statistics,
        MessageSender sender,
        IPeerNetwork network,
        ClusterTime clock,
        TimeProvider time,
        ILogger log)
    {
        _raft = raft;
        _statistics = statistics;
        Membership = new MembershipPublisher(options.NodeId, raft, network);
        CatchUp = new CatchUpTracker(raft);
        Failovers = new FailoverRecorder(options.NodeId, raft, clock, time);
        var diagnosis = new ClusterDiagnosis(raft, network, sender.GetSnapshotProgress);
        Publisher = new StatusPublisher(options, store, raft, Membership, diagnosis, clock, time, log);
    }

    public MembershipPublisher Membership { get; }

    public CatchUpTracker CatchUp { get; }

    /// <summary>The steps of the last failover to this node.</summary>
    public FailoverRecorder Failovers { get; }

    public StatusPublisher Publisher { get; }

    /// <summary>Follows the changes of the leader.</summary>
    public void OnEvent(RaftEvent raftEvent)
    {
        if (raftEvent is RaftEvent.BecameLeader elected)
        {
            Publisher.OnLeaderKnown(elected.Change);
            Failovers.OnElected(elected);
        }
        else if (raftEvent is RaftEvent.LeaderDiscovered discovered)
        {
            Publisher.OnLeaderKnown(discovered.Change);
        }
    }

    /// <summary>Publishes what an fsync can have changed.</summary>
    public void OnPersisted()
    {
        CatchUp.Update();
        Failovers.Update();
        PublishMembers();
    }

    /// <summary>Publishes the members and the status at once, if the members have changed.</summary>
    public void PublishMembers()
    {
        if (Membership.Publish())
        {
            var voters = _raft.PeerMembers.Where(peer => peer.Role.IsVoting);
            _statistics.Followers = [.. voters.Select(peer => peer.NodeId)];
            Publisher.Refresh();
        }
    }
}
