using KvStore.Node.Configuration;

namespace KvStore.Node.Replication;

/// <summary>Applies the <see cref="LeadershipRule"/> on the leader, and starts the transfers.</summary>
internal sealed class LeadershipPolicy(
    ReplicaOptions options, RaftNode raftNode, DiskQuota quota, SyncMonitor disk, FitnessExchange exchange)
{
    private readonly RaftStatus _raft = raftNode.Status;
    private Dictionary<string, TimeSpan> _fitterSince = [];
    private HashSet<string>? _triedBeforeShutdown; // Null unless this leader resigns.
    private TimeSpan _keptUpApplyingAt;

    /// <summary>Whether a thread that serves clients makes no progress. Any thread may set it.</summary>
    public bool AreClientsStalled
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    }

    /// <summary>Starts a transfer before a shutdown. If the target does not take over, others are tried.</summary>
    public void Resign()
    {
        _triedBeforeShutdown = [];
        TransferIfDue();
    }

    /// <summary>Compares the leader with its followers: at each check, or in each step once it resigns.</summary>
    public void TransferIfDue()
    {
        if (!_raft.IsApplyBehind)
        {
            _keptUpApplyingAt = _raft.Now;
        }

        // If more targets fail than the cluster can lose, there is no majority, and the shutdown should go on.
        var isDue = _triedBeforeShutdown is { } tried ? tried.Count <= _raft.Quorums.Commit : _raft.IsCheckDue;
        if (isDue && _raft is { Role: Role.Leader, IsTransferringLeadership: false })
        {
            TransferToFitterFollower();
        }
    }

    /// <summary>Follows the elections, and this node's transfers.</summary>
    public void OnEvent(RaftEvent raftEvent)
    {
        switch (raftEvent)
        {
            case RaftEvent.BecameLeader:
                _triedBeforeShutdown = null;
                _fitterSince.Clear();
                break;
            case RaftEvent.LeaderDiscovered:
                disk.RequestSampleAfter(_raft.Now); // After a restart, this node may have nothing to write.
                break;
            case RaftEvent.LeadershipTransferStarted { Change.Reason: LeaderChangeReason.PoorQuorum }:
                exchange.DistrustsQuorumUntil = _raft.Now + options.Timeouts.PoorQuorum;
                break;
            case RaftEvent.LeadershipTransferFailed { Change.Reason: LeaderChangeReason.PoorQuorum }:
                raftNode.InviteElection(); // The links that make the quorum poor also keep a target from catching up.
                break;
        }
    }

    private void TransferToFitterFollower()
    {
        var leader = exchange.MeasureOwnFitness() with { Impairment = GetOwnImpairment() };
        var followers = _raft.Followers.Where(IsEligible).Select(follower => GetFitness(follower, leader)).ToList();
        var previous = _fitterSince;
        _fitterSince = [];
        Dictionary<Fitness, LeaderChange> due = [];
        foreach (var follower in followers)
        {
            if (LeadershipRule.Compare(leader, follower, followers) is not { } change
                || (change.Reason == LeaderChangeReason.SlowDisk && !options.ReplacesSlowLeader))
            {
                continue;
            }

            if (change.Reason == LeaderChangeReason.SlowDisk)
            {
                disk.RequestSampleAfter(_raft.Now - RaftTimeouts.FitnessInterval); // It may have recovered.
            }

            var since = previous.GetValueOrDefault(follower.NodeId, _raft.Now);
            _fitterSince[follower.NodeId] = since;
            var (delay, maxCooldown) = LeadershipRule.GetTimes(change.Reason, options.Timeouts, options.WriteTimeout);
            if (_raft.Now - since >= delay && !_raft.IsCoolingDown(_raft.FindPeer(follower.NodeId)!, maxCooldown))
            {
                due[follower] = change;
            }
        }

        // Without a majority the target would only depose this node, and lose its election.
        if (_raft.HasActiveLeader && LeadershipRule.ChooseSuccessor(due.Keys) is { } successor)
        {
            _triedBeforeShutdown?.Add(successor.NodeId);
            raftNode.TransferLeadership(
                successor.NodeId,
                due[successor],
                TimeSpan.FromMilliseconds(leader.SyncMs),
                TimeSpan.FromMilliseconds(successor.SyncMs));
        }
    }

    private Impairment GetOwnImpairment() =>
        _triedBeforeShutdown is not null ? Impairment.Stopping
        : _raft.IsLeaving ? Impairment.Leaving
        : _raft.IsDamaged ? Impairment.Damaged
        : AreClientsStalled ? Impairment.Stalled
        : quota.OwnHeadroomBytes == 0 ? Impairment.Full
        : _raft.Now - _keptUpApplyingAt >= options.Timeouts.Backlog ? Impairment.Backlog
        : Impairment.None;

    private bool IsEligible(Progress follower) =>
        follower is { IsProbed: true, IsVoter: true, IsPaused: false, Peer.Role.IsInNewConfig: true }
        && _raft.IsActive(follower.Peer)
        && _triedBeforeShutdown?.Contains(follower.Peer.Id) != true;

    private Fitness GetFitness(Progress follower, Fitness leader)
    {
        // A full leader needs a successor with ample space, or nodes that fill up together would take turns.
        var hasSpace = leader.Impairment == Impairment.Full
            ? quota.ShouldTransferLeadership && quota.Followers.HasAmpleHeadroom(follower)
            : !QuorumHeadroom.IsFull(follower);
        var response = follower.LastResponse!;
        return exchange.GetFitness(follower.Peer, leader) with
        {
            Impairment = response.IsStopping ? Impairment.Stopping
                : response.IsDamaged ? Impairment.Damaged
                : response.Health.IsUnfitToLead ? Impairment.Stalled
                : !hasSpace ? Impairment.Full
                : response.IsApplyBehind ? Impairment.Backlog
                : Impairment.None,
            MissingEntries = _raft.IsKeepingUp(follower) ? 0 : _raft.LastIndex - follower.MatchIndex,
            IsPreferred = follower.Peer.Id == _raft.Settings?.PreferredLeader && response.HasActiveMajority,
            FailureCount = _raft.CountFailures(follower.Peer),
        };
    }
}
