using KvStore.Node.Configuration;
using KvStore.Node.Runtime;

namespace KvStore.Node.Replication;

/// <summary>
/// Sends and receives <see cref="FitnessReport"/>s. From them a node knows which peers it reaches, how fast their disks
/// are, and that a silent peer is only waiting for its disk. Used on the replication loop, except where documented.
/// </summary>
/// <remarks>
/// Reports go to every connected node of the cluster. A node that lags behind may not have heard of the newer members,
/// but it is in their quorums.
/// </remarks>
internal sealed class FitnessExchange(ReplicaOptions options, RaftNode raftNode, SyncMonitor disk, IPeerNetwork network)
{
    private readonly RaftStatus _raft = raftNode.Status;
    private readonly Dictionary<string, (FitnessReport Report, TimeSpan ReceivedAt)> _received = [];
    private volatile (string To, FitnessReport Report)[] _sent = [];
    private (long Term, string? LeaderId) _sentUnder;
    private TimeSpan _blockedTime; // By how much the loop has been late for its reports, in total.

    /// <summary>When the next reports are due, in monotonic time.</summary>
    public TimeSpan NextTimer { get; private set; }

    /// <summary>Until when this node reports no quorum. See <see cref="RaftTimeouts.PoorQuorum"/>.</summary>
    public TimeSpan DistrustsQuorumUntil { get; set; } = TimeSpan.MinValue;

    private int RequiredFollowers => Math.Max(_raft.LatestSettings?.WriteQuorum ?? 0, _raft.Quorums.Commit);

    private int RequiredReach => Math.Max(RequiredFollowers, _raft.Quorums.Election - 1);

    // The clock by which reports age. It stops while the loop is blocked, because newer ones may be waiting for it.
    private TimeSpan RunningTime => (_raft.Now < NextTimer ? _raft.Now : NextTimer) - _blockedTime;

    /// <summary>Sends the reports at intervals, and before the first fsync under a new term or leader.</summary>
    public void SendIfDue()
    {
        if (_raft.Now >= NextTimer || (_raft.Term, _raft.LeaderId) != _sentUnder)
        {
            _blockedTime = _raft.Now - RunningTime;
            NextTimer = _raft.Now + RaftTimeouts.FitnessInterval;
            _sentUnder = (_raft.Term, _raft.LeaderId);
            SendReports();
        }
    }

    /// <summary>Tells the peers that the loop is alive, and waits for the disk. Thread-safe.</summary>
    public void SendDiskWait(TimeSpan duration)
    {
        foreach (var (to, report) in _sent)
        {
            network.SendNow(to, report with { DiskWaitMs = (int)duration.TotalMilliseconds });
        }
    }

    /// <summary>Processes a peer's report.</summary>
    public void Receive(string from, FitnessReport report)
    {
        if (_raft.FindPeer(from) is not { } peer || report.ClusterId != _raft.ClusterId)
        {
            return;
        }

        _received[from] = (report, RunningTime);
        if (!peer.IsMember)
        {
            return;
        }

        raftNode.ObserveTerm(peer, report.Term);
        if (report.DiskWaitMs <= 0 || report.Term != _raft.Term)
        {
            return;
        }

        // Contact needs a link that works both ways. A disk hangs whether or not its node hears this one.
        if (report.IsReceiverActive)
        {
            raftNode.KeepAlive(peer);
        }

        if (from == _raft.LeaderId && options.ReplacesSlowLeader)
        {
            JudgeWaitingLeader(from, report.DiskWaitMs);
        }
    }

    /// <summary>Returns the times that a peer has last reported, and the number of voters that it reaches.</summary>
    /// <param name="own">This node's fitness, from which that of a peer without reports is guessed.</param>
    public Fitness GetFitness(Peer peer, Fitness own)
    {
        // No node's write time is shorter than the quorum time of one that reaches every voter.
        var reachesAll = own.ReachedCount == _raft.Peers.Count(other => other.Role.IsVoting);
        var bestQuorumMs = reachesAll ? own.QuorumSyncMs : 0;
        if (_received.GetValueOrDefault(peer.Id).Report is { } last)
        {
            var quorumSyncMs = Math.Max(last.QuorumSyncMs ?? double.PositiveInfinity, bestQuorumMs);
            return CreateFitness(peer.Id, GetSyncMs(last), quorumSyncMs, last.ReachedCount);
        }

        var activeCount = _raft.Followers.Count(follower => follower.IsVoter && _raft.IsActive(follower.Peer));
        var couldHaveQuorum = activeCount >= RequiredFollowers;
        return own with { NodeId = peer.Id, QuorumSyncMs = couldHaveQuorum ? bestQuorumMs : double.PositiveInfinity };
    }

    /// <summary>Returns this node's times, and the number of voters that it reaches.</summary>
    public Fitness MeasureOwnFitness()
    {
        var syncsMs = _raft.Peers.Select(FindSyncMsIfReached).OfType<double>().Order().ToList();
        var hasQuorum = syncsMs.Count >= RequiredReach;
        var quorumSyncMs = hasQuorum ? syncsMs.ElementAtOrDefault(RequiredFollowers - 1) : double.PositiveInfinity;
        return CreateFitness(options.NodeId, disk.SyncMs, quorumSyncMs, syncsMs.Count);
    }

    private static double GetSyncMs(FitnessReport report) => Math.Max(report.SyncMs, report.DiskWaitMs);

    private Fitness CreateFitness(string nodeId, double syncMs, double quorumSyncMs, int reachedCount)
    {
        var fullCount = _raft.Followers.Count(
            follower => QuorumHeadroom.IsFull(follower) && IsCounted(follower.Peer));
        return new Fitness(nodeId, Impairment.None, syncMs, quorumSyncMs, reachedCount)
        {
            HasQuorumWithSpace = double.IsFinite(quorumSyncMs) && reachedCount - fullCount >= RequiredReach,
        };

        // A report does not say which nodes its sender reaches.
        bool IsCounted(Peer peer) => nodeId != options.NodeId || FindSyncMsIfReached(peer) is not null;
    }

    private void SendReports()
    {
        var own = MeasureOwnFitness();
        var hasQuorum = double.IsFinite(own.QuorumSyncMs) && _raft.Now >= DistrustsQuorumUntil;
        double? quorumSyncMs = hasQuorum ? own.QuorumSyncMs : null;
        var report = new FitnessReport(own.SyncMs, quorumSyncMs, own.ReachedCount, _raft.IsStoreListed)
        {
            ClusterId = _raft.ClusterId,
            Term = _raft.Term,
        };
        _sent = [.. _raft.KnownNodes.Select(peer => (peer.Id, report with { IsReceiverActive = IsActive(peer) }))];
        Array.ForEach(_sent, sent => network.Send(sent.To, sent.Report));
    }

    // A leader whose disk hangs cannot transfer leadership, so its followers apply the rule. The storage may be shared,
    // so only an fsync that has ended well into the leader's wait shows that this node's disk is faster.
    private void JudgeWaitingLeader(string leaderId, int waitMs)
    {
        var wait = TimeSpan.FromMilliseconds(waitMs);
        var sampleAfter = _raft.Now - wait + RaftTimeouts.FitnessInterval;
        if (sampleAfter > _raft.Now)
        {
            return;
        }

        disk.RequestSampleAfter(sampleAfter);
        if (wait >= options.Timeouts.Yield
            && disk.Latest.EndedAt >= sampleAfter
            && LeadershipRule.CompareWaiting(leaderId, waitMs, options.NodeId, disk.Latest.DurationMs) is { } change)
        {
            raftNode.GiveUpOnLeader(change);
        }
    }

    // A node that has just started may have to wait for its disk before the first reports arrive.
    private bool IsActive(Peer peer) =>
        _received.ContainsKey(peer.Id) ? FindRecent(peer) is not null : _raft.IsActive(peer);

    private FitnessReport? FindRecent(Peer peer) =>
        _received.TryGetValue(peer.Id, out var last) && RunningTime - last.ReceivedAt < options.Timeouts.Yield
            ? last.Report
            : null;

    private double? FindSyncMsIfReached(Peer peer)
    {
        // A paused follower, or one that has a backlog, lacks entries under any leader.
        var follower = _raft.Followers.FirstOrDefault(follower => follower.Peer == peer);
        var losesEntries = follower is { IsBehindAfterLoss: true, IsPaused: false, LastResponse.IsApplyBehind: false };
        if (!peer.IsConnected || !peer.Role.IsVoting || losesEntries)
        {
            return null;
        }

        return FindRecent(peer) is { IsVoter: true, IsReceiverActive: true } report ? GetSyncMs(report) : null;
    }
}
