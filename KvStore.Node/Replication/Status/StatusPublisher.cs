using KvStore.Node.Runtime;
using KvStore.Node.Telemetry;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// Publishes the <see cref="ReplicaStatus"/>, from which other threads learn the state of the replication loop. Members
/// must be used on the loop unless they are documented as thread-safe.
/// </summary>
internal sealed class StatusPublisher(
    RaftOptions options,
    NodeStore store,
    RaftStatus raft,
    MembershipPublisher membership,
    ClusterDiagnosis diagnosis,
    ClusterTime clock,
    TimeProvider time,
    ILogger log)
{
    private static readonly string[] RoleNames = ["follower", "candidate", "leader"]; // Indexed by Role.
    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(20);

    private readonly ReadableFollowers _readable = new(raft, options.Timeouts);
    private volatile ReplicaStatus _current = null!; // The replica's constructor publishes the first one.
    private volatile string? _joinProblem;
    private TaskCompletionSource _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private long _version = time.GetUtcNow().UtcTicks; // So that a restart repeats no version.
    private TimeSpan _publishedAt;
    private DateTimeOffset? _leaderSince;
    private LeaderChange? _leaderChange;
    private string? _loggedExclusion;
    private bool _hasWarnedOfSingleNodeSetting;

    /// <summary>The most recently published status. Thread-safe.</summary>
    public ReplicaStatus Current => _current;

    /// <summary>Completes when the <see cref="ReplicaStatus.Version"/> changes next. Thread-safe.</summary>
    public Task Changed => Volatile.Read(ref _changed).Task;

    /// <summary>What <c>JOIN</c> is waiting for, for the status of a node without a cluster. Thread-safe.</summary>
    public string? JoinProblem { set => _joinProblem = value; }

    /// <summary>What is wrong with the store or its disk; null if nothing is. It hides any other problem.</summary>
    public string? StoreProblem { get; set; }

    /// <summary>
    /// The timestamp at which this node learned of the current leader. It precedes every message and response in which
    /// this node names that leader.
    /// </summary>
    public long LeaderKnownAt { get; private set; }

    /// <summary>Records that this node has become the leader, or has learned of another one.</summary>
    public void OnLeaderKnown(LeaderChange change)
    {
        _leaderChange = change;
        _leaderSince = time.GetUtcNow();
        LeaderKnownAt = time.GetTimestamp();
    }

    /// <summary>Publishes and returns an up-to-date status.</summary>
    public ReplicaStatus Refresh()
    {
        var readable = _readable.Update();
        var hasChanged = _current is { } previous
            && ((previous.IsLeader ? previous.Term != raft.Term || raft.IsHalted : raft.Role == Role.Leader)
                || !AreEqual(previous.ReadableFollowers, readable)
                || (previous.Members != raft.Members && !previous.Members.SequenceEqual(raft.Members)));
        _version += hasChanged ? 1 : 0;
        _current = CreateStatus(readable);
        if (hasChanged)
        {
            Interlocked.Exchange(ref _changed, new(TaskCreationOptions.RunContinuationsAsynchronously)).SetResult();
        }

        return _current;
    }

    /// <summary>Publishes a change of leadership immediately, and other changes at a limited rate.</summary>
    /// <returns>The time until a postponed update is due; <see cref="TimeSpan.MaxValue"/> if there is none.</returns>
    public TimeSpan PublishIfDue()
    {
        var published = _current;
        var hasLeadershipChanged = published.Term != raft.Term
            || published.LeaderId != raft.ActiveLeaderId
            || published.Role != RoleNames[(int)raft.Role]
            || published.HasLostQuorum != raft.HasLostQuorum
            || published.IsLeadershipInDoubt != raft.IsLeadershipInDoubt
            || published.HasRejoined != membership.HasRejoined;
        var now = clock.Elapsed;
        var dueAt = _publishedAt + Interval;
        if (hasLeadershipChanged || now >= dueAt)
        {
            Refresh();
            _publishedAt = now;
            return TimeSpan.MaxValue;
        }

        var hasLogAdvanced = published.LastIndex != raft.PersistedIndex
            || published.CommitIndex != raft.CommitIndex
            || published.AppliedIndex != store.State.AppliedIndex;
        return hasLogAdvanced ? dueAt - now : TimeSpan.MaxValue;
    }

    private static bool AreEqual(IReadOnlyList<string>? left, IReadOnlyList<string>? right) =>
        left is null || right is null ? left == right : left.SequenceEqual(right);

    private ReplicaStatus CreateStatus(IReadOnlyList<string>? readableFollowers)
    {
        var exclusion = raft.ExclusionReason ?? diagnosis.DescribeRefusedConnections();
        if (exclusion is not null && exclusion != _loggedExclusion)
        {
            log.NodeExcluded(options.NodeId, exclusion);
        }

        if (raft is { Settings: { MaxDelayMs: > 0 } settings, FollowerCount: > 0 }
            && settings.MaxDelayMs != _current?.SimulatedLag?.MaxDelayMs)
        {
            log.SimulatedLag(settings.MinDelayMs, settings.MaxDelayMs);
        }

        // Rule 11: with an empty store, this node could not tell the loss of its data from its first start.
        if (!_hasWarnedOfSingleNodeSetting && raft is { InitialNodes.Count: 1, CommittedMembers.Count: > 1 })
        {
            _hasWarnedOfSingleNodeSetting = true;
            log.SingleNodeSettingOutgrown(options.NodeId);
        }

        _loggedExclusion = exclusion;
        exclusion ??= (raft.ClusterId.Length == 0 ? _joinProblem : null) ?? membership.Problem;
        return new ReplicaStatus(
            NodeId: options.NodeId,
            Role: RoleNames[(int)raft.Role],
            HasLostQuorum: raft.HasLostQuorum,
            LeaderId: raft.ActiveLeaderId,
            Term: raft.Term,
            LeaderSince: raft.ActiveLeaderId is null ? null : _leaderSince,
            ClusterId: raft.ClusterId.Length > 0 ? raft.ClusterId : null,
            StoreId: store.StoreId,
            LastIndex: raft.PersistedIndex,
            CommitIndex: raft.CommitIndex,
            AppliedIndex: store.State.AppliedIndex,
            FirstIndex: raft.FirstIndex,
            Settings: raft.Settings,
            Problem: StoreProblem ?? exclusion ?? diagnosis.DescribeProblem(),
            IsExcluded: StoreProblem is not null || exclusion is not null,
            Peers: diagnosis.CreatePeerStatuses(clock.Elapsed),
            Members: raft.Members,
            IsChangingMembers: raft.IsChangingMembers,
            FollowerCount: raft.FollowerCount,
            HasRejoined: membership.HasRejoined,
            IsLeadershipInDoubt: raft.IsLeadershipInDoubt)
        {
            LeaderChange = raft.ActiveLeaderId is null ? null : _leaderChange,
            ReadableFollowers = readableFollowers,
            FormerClusterIds = raft.FormerClusterIds is [_, ..] former ? former : null,
            QuorumRoundTrip = raft.Role == Role.Leader ? raft.QuorumRoundTrip : TimeSpan.Zero,
            Version = _version,
        };
    }
}
