using KvStore.Node.Telemetry;

namespace KvStore.Node.Replication;

/// <summary>
/// What a node knows of itself and the others, as of one instant: the members of <see cref="ReplicationInfo"/>.
/// </summary>
/// <param name="HasLostQuorum">It leads, but too few answer for it to know whether another does by now.</param>
/// <param name="Problem">Why it cannot do its job, as a sentence that says what to do; null when it can.</param>
/// <param name="IsExcluded">Whether it cannot take part, whatever the others do.</param>
internal sealed record ReplicaStatus(
    string NodeId,
    string Role,
    bool HasLostQuorum,
    string? LeaderId,
    long Term,
    DateTimeOffset? LeaderSince,
    string? ClusterId,
    string StoreId,
    long LastIndex,
    long CommitIndex,
    long AppliedIndex,
    long FirstIndex,
    ClusterSettings? Settings,
    string? Problem,
    bool IsExcluded,
    IReadOnlyList<PeerStatus> Peers)
{
    public bool IsLeader => Role == "leader";

    /// <summary>Whether it leads, and can commit what it is given.</summary>
    public bool IsWritableLeader => IsLeader && !HasLostQuorum;
}

/// <summary>What a node knows of another; positions and lags only while it leads.</summary>
internal sealed record PeerStatus(
    string NodeId, bool IsConnected, string State, string? Cause, string? StoreId,
    long MatchIndex, long VisibleIndex, long LagEntries, TimeSpan? SinceContact, bool IsPaused);

/// <content>What a node tells of itself and the others.</content>
internal sealed partial class Replica
{
    private static readonly string[] RoleNames = ["follower", "candidate", "leader"]; // In the order of Role.
    private static readonly TimeSpan StatusPause = TimeSpan.FromMilliseconds(20);

    private volatile ReplicaStatus _status;
    private DateTimeOffset? _leaderSince;
    private TimeSpan _statusAt;
    private string? _exclusion;

    public ReplicaStatus Status => _status;

    /// <summary>
    /// When this node heard of the newest leader, before anybody heard of it from here; a timestamp. Called on the
    /// loop.
    /// </summary>
    public long LeaderKnownAt { get; private set; }

    /// <summary>The status as of now. Called on the loop.</summary>
    public ReplicaStatus RefreshStatus() => _status = MakeStatus();

    /// <summary>The age of the oldest entry in the log that a follower does not show. Called on the loop.</summary>
    /// <returns>What reads it, on any thread, since that takes a disk's time.</returns>
    public Func<TimeSpan> CreateLagReader(PeerStatus follower)
    {
        var oldest = follower.LagEntries > 0
            ? _store.PrepareEntryRead(Math.Max(follower.VisibleIndex + 1, _raft.FirstIndex))
            : () => null;
        return () =>
            oldest()?.FirstOrDefault() is { } entry ? TimeSpan.FromMilliseconds(NowMs - entry.TimeMs) : TimeSpan.Zero;
    }

    /// <summary>
    /// How far each follower is behind, while this node leads: in entries, and in time. Called on the loop.
    /// </summary>
    public IReadOnlyList<(string Follower, long Entries, Func<TimeSpan> Age)> GetFollowerLags() =>
        _status.IsLeader
            ? [.. _status.Peers.Select(follower => (follower.NodeId, follower.LagEntries, CreateLagReader(follower)))]
            : [];

    private TimeSpan PublishStatus()
    {
        var status = _status;
        var isNewRole = status.Term != _raft.Term
            || status.LeaderId != _raft.ActiveLeaderId
            || status.Role != RoleNames[(int)_raft.Role]
            || status.HasLostQuorum != _raft.IsIsolated;
        var isOld = status.LastIndex != _raft.PersistedIndex || status.CommitIndex != _raft.CommitIndex
            || status.AppliedIndex != _store.AppliedIndex;
        var now = Now;
        if (!isNewRole && now - _statusAt < StatusPause)
        {
            return isOld ? _statusAt + StatusPause - now : TimeSpan.MaxValue;
        }

        _status = MakeStatus();
        _statusAt = now;
        return TimeSpan.MaxValue;
    }

    private ReplicaStatus MakeStatus()
    {
        var refusals = _raft.ActiveLeaderId is null
            ? _raft.Peers.Select(peer => _output.GetRefusal(peer.Id)).OfType<string>().ToList()
            : [];
        var exclusion = _raft.ExclusionReason ?? (refusals.Count > 0 ? string.Join(' ', refusals) : null);
        if (exclusion is not null && exclusion != _exclusion)
        {
            _log.NodeExcluded(_options.NodeId, exclusion);
        }

        _exclusion = exclusion;
        return new(
            _options.NodeId,
            RoleNames[(int)_raft.Role],
            _raft.IsIsolated,
            _raft.ActiveLeaderId,
            _raft.Term,
            _raft.ActiveLeaderId is null ? null : _leaderSince,
            _raft.ClusterId.Length > 0 ? _raft.ClusterId : null,
            _store.StoreId,
            _raft.PersistedIndex,
            _raft.CommitIndex,
            _store.AppliedIndex,
            _raft.FirstIndex,
            _raft.Settings,
            exclusion ?? FindProblem(),
            exclusion is not null,
            [.. _raft.Peers.Select(StatusOf)]);
    }

    private string? FindProblem()
    {
        var nodes = _options.Nodes.Count;
        var there = _raft.Peers.Count(peer => peer.IsConnected) + 1;
        var rejection = _raft.Peers.FirstOrDefault(peer =>
            peer is { RejectionReason: not null, IsConnected: true })?.RejectionReason;
        if (_raft.ActiveLeaderId is null && rejection is not null)
        {
            return rejection;
        }

        if (_raft.Role == Role.Leader)
        {
            var quorum = _raft.Settings!.WriteQuorum;
            return _raft.IsIsolated ? PendingWrites.DescribeLostQuorum(_raft)
                : there > quorum ? null
                : $"{there - 1} of {nodes - 1} followers answer; {quorum} are needed to confirm a write. "
                    + $"Start {Missing()}, or lower the write quorum.";
        }

        if (_raft.ActiveLeaderId is not null)
        {
            return null;
        }

        var needed = Quorums.ForClusterSize(nodes).Election;
        return _raft.ClusterId.Length == 0 && there < nodes
            ? $"{there} of {nodes} nodes answer; a new cluster begins when all of them do. Start {Missing()}."
            : there < needed
                ? $"{there} of {nodes} nodes answer; {needed} are needed to elect a leader. Start {Missing()}."
                : "Nobody leads; an election is under way.";

        string Missing() => string.Join(", ", _raft.Peers.Where(peer => !peer.IsConnected).Select(peer => peer.Id));
    }

    private PeerStatus StatusOf(Peer peer)
    {
        var follower = _raft.Followers?.FirstOrDefault(follower => follower.Peer == peer);
        var (state, cause) = peer switch
        {
            { IsConnected: false } => ("unreachable", $"There is no connection to {peer.Id}."),
            { RejectionReason: not null } => ("refused", peer.RejectionReason),
            _ when !_raft.IsActive(peer) =>
                ("unreachable",
                    $"{peer.Id} is connected, but says nothing: its disk hangs, or its machine is too busy."),
            _ when follower is null => ("healthy", null),
            _ when follower.IsPaused => ("paused", $"{peer.Id} is paused by hand."),
            { SnapshotIndex: > 0 } =>
                ("snapshot", $"{peer.Id} is taking in the state at version {peer.SnapshotIndex}."),
            _ when !follower.IsProbed => ("catching-up", $"{peer.Id} has not said yet what it has."),
            _ when follower.MatchIndex < Math.Min(follower.CatchUpIndex, _raft.LastIndex) =>
                ("catching-up", $"{peer.Id} gets what it missed."),
            _ when !follower.IsVoter => ("new-disk", $"{peer.Id} has a new disk, which does not vote yet."),
            _ => ("healthy", null),
        };
        return new PeerStatus(
            peer.Id,
            peer.IsConnected,
            state,
            cause,
            peer.StoreId.Length > 0 ? peer.StoreId : null,
            follower?.MatchIndex ?? 0,
            follower?.Visible.UpTo ?? 0,
            follower is null ? 0 : _raft.LastIndex - follower.Visible.UpTo,
            Now - peer.LastContactAt,
            follower?.IsPaused ?? false);
    }
}
