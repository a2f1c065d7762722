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
            || published.HasLostQuorum != _raft.HasLostQuorum
            || published.HasRejoined != _hasRejoined;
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
        exclusion ??= (_raft.ClusterId.Length == 0 ? _joinProblem : null) ?? DescribeMemberStatus();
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
            Peers: CreatePeerStatuses(),
            Members: _raft.Members,
            IsChangingMembers: _raft.IsChangingMembers,
            FollowerCount: _raft.FollowerCount,
            HasRejoined: _hasRejoined);
    }

    private static bool IsVoting(Peer peer) => peer.Role != MemberRole.Learner;

    // While this node has a leader, a refused connection is the other node's problem. So is one to a learner, whose
    // address can be a mistake, and which cannot help to elect a leader.
    private string? DescribeRefusedConnections()
    {
        if (_raft.ActiveLeaderId is not null)
        {
            return null;
        }

        string? refusals = null;
        foreach (var peer in _raft.Peers)
        {
            if (IsVoting(peer) && _output.GetHandshakeError(peer.Id) is { } refusal)
            {
                refusals = refusals is null ? refusal : $"{refusals} {refusal}";
            }
        }

        return refusals;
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

        var connected = CountConnectedPeers();
        var writeQuorum = _raft.Settings!.WriteQuorum;
        if (connected >= writeQuorum)
        {
            var usable = connected - CountFollowersWithoutStore();
            return usable >= writeQuorum
                ? null
                : $"{usable} of {_raft.FollowerCount} followers are reachable and can open their data; {writeQuorum} "
                    + "are needed to confirm a write. Start the nodes that are down, or lower the write quorum.";
        }

        return $"{connected} of {_raft.FollowerCount} followers are reachable; {writeQuorum} are needed to confirm a "
            + $"write. Start {ListDisconnectedPeers()}, or lower the write quorum.";
    }

    private string DescribeMissingLeader()
    {
        foreach (var peer in _raft.Peers)
        {
            if (IsVoting(peer) && peer is { RejectionReason: { } reason, IsConnected: true })
            {
                return reason;
            }
        }

        var nodes = _raft.FollowerCount + 1;
        var reachable = CountConnectedPeers() + 1;
        if (_raft.ClusterId.Length == 0 && reachable < nodes)
        {
            return $"{reachable} of {nodes} nodes are reachable; all are needed to bootstrap a new cluster. "
                + $"Start {ListDisconnectedPeers()}.";
        }

        if (_raft.ClusterId.Length == 0 && _raft.ConnectedNonMemberIds.ToList() is [_, ..] others)
        {
            var ids = string.Join(", ", others);
            return $"NODES lacks {ids}, which connected to this node, so a cluster exists already, and this node waits "
                + $"for its leader. To bootstrap a new cluster instead, stop {ids}.";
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
        string.Join(", ", _raft.Peers.Where(peer => !peer.IsConnected && IsVoting(peer)).Select(peer => peer.Id));

    // A node that cannot open its store stays connected, but accepts no entries until it may rebuild.
    private int CountFollowersWithoutStore()
    {
        var count = 0;
        foreach (var follower in _raft.Followers!)
        {
            count += follower is { Peer.IsConnected: true, IsDamaged: true, IsVoter: false } && IsVoting(follower.Peer)
                ? 1
                : 0;
        }

        return count;
    }

    private int CountConnectedPeers()
    {
        var count = 0;
        foreach (var peer in _raft.Peers)
        {
            count += peer.IsConnected && IsVoting(peer) ? 1 : 0;
        }

        return count;
    }

    private PeerStatus[] CreatePeerStatuses()
    {
        var now = Now;
        var followers = _raft.Followers;
        var statuses = new PeerStatus[_raft.Peers.Count];
        for (var i = 0; i < statuses.Length; i++)
        {
            var peer = _raft.Peers[i];
            var progress = followers?[i];
            statuses[i] = new PeerStatus(
                NodeId: peer.Id,
                Role: peer.Role,
                Condition: DiagnosePeer(peer, progress),
                RejectionReason: peer.RejectionReason,
                SnapshotIndex: peer.SnapshotIndex,
                StoreId: peer.StoreId.Length > 0 ? peer.StoreId : null,
                MatchIndex: progress?.MatchIndex ?? 0,
                VisibleIndex: progress?.Visible.UpTo ?? 0,
                LagEntries: progress is null ? 0 : _raft.LastIndex - progress.Visible.UpTo,
                SinceContact: now - peer.LastContactAt,
                IsPaused: progress?.IsPaused ?? false);
        }

        return statuses;
    }

    /// <param name="progress">The peer's replication progress; null unless this node is the leader.</param>
    private PeerCondition DiagnosePeer(Peer peer, Progress? progress) => peer switch
    {
        { IsConnected: false } => PeerCondition.Disconnected,
        { RejectionReason: not null } => PeerCondition.Refusing,
        _ when !_raft.IsActive(peer) => PeerCondition.Unresponsive,
        _ when progress is null => PeerCondition.Healthy,
        _ when progress.IsDamaged => PeerCondition.Damaged,
        _ when progress.IsPaused => PeerCondition.Paused,
        { SnapshotIndex: > 0 } => PeerCondition.InstallingSnapshot,
        _ when !progress.IsProbed => PeerCondition.Unprobed,
        _ when progress.MatchIndex < Math.Min(progress.CatchUpIndex, _raft.LastIndex) => PeerCondition.CatchingUp,
        { Role: MemberRole.Learner } => PeerCondition.NewMember,
        _ when !progress.IsVoter => PeerCondition.Learner,
        _ => PeerCondition.Healthy,
    };
}
