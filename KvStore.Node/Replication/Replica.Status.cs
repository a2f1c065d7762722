using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <content>Builds and publishes the <see cref="ReplicaStatus"/>, including its diagnoses for the operator.</content>
internal sealed partial class Replica
{
    private static readonly string[] RoleNames = ["follower", "candidate", "leader"]; // Indexed by Role.
    private static readonly TimeSpan StatusInterval = TimeSpan.FromMilliseconds(20);

    private volatile ReplicaStatus _status;
    private TimeSpan _statusPublishedAt;
    private DateTimeOffset? _leaderSince;
    private string? _loggedExclusion;

    /// <summary>The most recently published status. Thread-safe.</summary>
    public ReplicaStatus Status => _status;

    /// <summary>
    /// The timestamp at which this node learned of the current leader. It precedes every message and response in which
    /// this node names that leader.
    /// </summary>
    public long LeaderKnownAt { get; private set; }

    /// <summary>Publishes and returns an up-to-date status.</summary>
    public ReplicaStatus RefreshStatus()
    {
        _status = CreateStatus();
        return _status;
    }

    /// <summary>Prepares to measure the age of the oldest log entry that is not visible on a follower.</summary>
    /// <returns>A function that reads the disk to compute the age, to be called off the loop.</returns>
    public Func<TimeSpan> CreateLagReader(PeerStatus follower)
    {
        if (follower.LagEntries <= 0)
        {
            return static () => TimeSpan.Zero;
        }

        var readEntries = _store.PrepareEntryRead(Math.Max(follower.VisibleIndex + 1, _raft.FirstIndex));
        return () =>
        {
            try
            {
                return readEntries()?.FirstOrDefault() is { } oldest
                    ? TimeSpan.FromMilliseconds(NowMs - oldest.TimeMs)
                    : TimeSpan.Zero;
            }
            catch (CorruptionException)
            {
                return TimeSpan.Zero; // The status must stay readable, because it reports the damage.
            }
        };
    }

    /// <summary>Returns each follower's lag in entries and in time; empty unless this node is the leader.</summary>
    public IReadOnlyList<(string Follower, long Entries, Func<TimeSpan> Age)> GetFollowerLags() =>
        _status.IsLeader
            ? [.. _status.Peers.Select(follower => (follower.NodeId, follower.LagEntries, CreateLagReader(follower)))]
            : [];

    /// <summary>Publishes a change of leadership immediately, and other changes at a limited rate.</summary>
    /// <returns>The time until a postponed update is due; <see cref="TimeSpan.MaxValue"/> if there is none.</returns>
    private TimeSpan PublishStatusIfDue()
    {
        var published = _status;
        var hasLeadershipChanged = published.Term != _raft.Term
            || published.LeaderId != _raft.ActiveLeaderId
            || published.Role != RoleNames[(int)_raft.Role]
            || published.HasLostQuorum != _raft.HasLostQuorum;
        var now = Now;
        var dueAt = _statusPublishedAt + StatusInterval;
        if (hasLeadershipChanged || now >= dueAt)
        {
            _status = CreateStatus();
            _statusPublishedAt = now;
            return TimeSpan.MaxValue;
        }

        var hasLogAdvanced = published.LastIndex != _raft.PersistedIndex
            || published.CommitIndex != _raft.CommitIndex
            || published.AppliedIndex != _store.AppliedIndex;
        return hasLogAdvanced ? dueAt - now : TimeSpan.MaxValue;
    }

    private ReplicaStatus CreateStatus()
    {
        var exclusion = _raft.ExclusionReason ?? DescribeRefusedConnections();
        if (exclusion is not null && exclusion != _loggedExclusion)
        {
            _log.NodeExcluded(_options.NodeId, exclusion);
        }

        _loggedExclusion = exclusion;
        return new ReplicaStatus(
            NodeId: _options.NodeId,
            Role: RoleNames[(int)_raft.Role],
            HasLostQuorum: _raft.HasLostQuorum,
            LeaderId: _raft.ActiveLeaderId,
            Term: _raft.Term,
            LeaderSince: _raft.ActiveLeaderId is null ? null : _leaderSince,
            ClusterId: _raft.ClusterId.Length > 0 ? _raft.ClusterId : null,
            StoreId: _store.StoreId,
            LastIndex: _raft.PersistedIndex,
            CommitIndex: _raft.CommitIndex,
            AppliedIndex: _store.AppliedIndex,
            FirstIndex: _raft.FirstIndex,
            Settings: _raft.Settings,
            Problem: _storeProblem ?? exclusion ?? DescribeProblem(),
            IsExcluded: _storeProblem is not null || exclusion is not null,
            Peers: [.. _raft.Peers.Select(CreatePeerStatus)]);
    }

    // While this node has a leader, a refused connection is the other node's problem.
    private string? DescribeRefusedConnections()
    {
        if (_raft.ActiveLeaderId is not null)
        {
            return null;
        }

        var refusals = _raft.Peers.Select(peer => _output.GetHandshakeError(peer.Id)).OfType<string>().ToList();
        return refusals.Count > 0 ? string.Join(' ', refusals) : null;
    }

    private string? DescribeProblem()
    {
        if (_raft.Role == Role.Leader)
        {
            return DescribeLeaderProblem();
        }

        return _raft.ActiveLeaderId is null ? DescribeMissingLeader() : null;
    }

    private string? DescribeLeaderProblem()
    {
        if (_raft.HasLostQuorum)
        {
            return PendingWrites.DescribeLostQuorum(_raft);
        }

        var connected = _raft.Peers.Count(peer => peer.IsConnected);
        var writeQuorum = _raft.Settings!.WriteQuorum;
        if (connected >= writeQuorum)
        {
            return null;
        }

        return $"{connected} of {_raft.Peers.Count} followers are reachable; {writeQuorum} are needed to confirm a "
            + $"write. Start {ListDisconnectedPeers()}, or lower the write quorum.";
    }

    private string DescribeMissingLeader()
    {
        var rejecting = _raft.Peers.FirstOrDefault(peer => peer is { RejectionReason: not null, IsConnected: true });
        if (rejecting is not null)
        {
            return rejecting.RejectionReason!;
        }

        var nodes = _options.Nodes.Count;
        var reachable = _raft.Peers.Count(peer => peer.IsConnected) + 1;
        if (_raft.ClusterId.Length == 0 && reachable < nodes)
        {
            return $"{reachable} of {nodes} nodes are reachable; all are needed to bootstrap a new cluster. "
                + $"Start {ListDisconnectedPeers()}.";
        }

        var electionQuorum = Quorums.ForClusterSize(nodes).Election;
        if (reachable < electionQuorum)
        {
            return $"{reachable} of {nodes} nodes are reachable; {electionQuorum} are needed to elect a leader. "
                + $"Start {ListDisconnectedPeers()}.";
        }

        return "The cluster has no leader; an election is in progress.";
    }

    private string ListDisconnectedPeers() =>
        string.Join(", ", _raft.Peers.Where(peer => !peer.IsConnected).Select(peer => peer.Id));

    private PeerStatus CreatePeerStatus(Peer peer)
    {
        var progress = _raft.Followers?.FirstOrDefault(follower => follower.Peer == peer);
        var (state, cause) = DiagnosePeer(peer, progress);
        return new PeerStatus(
            NodeId: peer.Id,
            IsConnected: peer.IsConnected,
            State: state,
            Cause: cause,
            StoreId: peer.StoreId.Length > 0 ? peer.StoreId : null,
            MatchIndex: progress?.MatchIndex ?? 0,
            VisibleIndex: progress?.Visible.UpTo ?? 0,
            LagEntries: progress is null ? 0 : _raft.LastIndex - progress.Visible.UpTo,
            SinceContact: Now - peer.LastContactAt,
            IsPaused: progress?.IsPaused ?? false);
    }

    /// <param name="progress">The peer's replication progress; null unless this node is the leader.</param>
    private (string State, string? Cause) DiagnosePeer(Peer peer, Progress? progress) => peer switch
    {
        { IsConnected: false } => ("unreachable", $"There is no connection to {peer.Id}."),
        { RejectionReason: not null } => ("refused", peer.RejectionReason),
        _ when !_raft.IsActive(peer) =>
            ("unreachable", $"{peer.Id} is connected but not responding: its disk hangs or its machine is overloaded."),
        _ when progress is null => ("healthy", null),
        _ when progress.IsDamaged => ("damaged", $"The data of {peer.Id} is damaged, and the node asks to rebuild it."),
        _ when progress.IsPaused => ("paused", $"The operator has paused replication to {peer.Id}."),
        { SnapshotIndex: > 0 } => ("snapshot", $"{peer.Id} is installing a snapshot at version {peer.SnapshotIndex}."),
        _ when !progress.IsProbed => ("catching-up", $"{peer.Id} has not reported its log position yet."),
        _ when progress.MatchIndex < Math.Min(progress.CatchUpIndex, _raft.LastIndex) =>
            ("catching-up", $"{peer.Id} is receiving the entries that it missed."),
        _ when !progress.IsVoter => ("new-disk", $"{peer.Id} has a new store and is a learner until it is promoted."),
        _ => ("healthy", null),
    };
}
