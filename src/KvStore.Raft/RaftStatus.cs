using System.Collections.Immutable;
using System.Runtime.InteropServices;

namespace KvStore.Raft;

/// <summary>
/// A live, read-only view of a <see cref="RaftNode"/>: its role, its cluster and its log. Code that only observes the
/// protocol is given this instead of the node. It must be read on the thread that drives the node.
/// </summary>
public sealed class RaftStatus
{
    private readonly RaftState _state;

    internal RaftStatus(RaftState state) => _state = state;

    /// <summary>The monotonic time of the current step.</summary>
    public TimeSpan Now => _state.Now;

    /// <summary>The current term, which is the highest that this node has adopted.</summary>
    public long Term => _state.Term;

    /// <summary>The node's role in the current term.</summary>
    public Role Role => _state switch
    {
        { Leader: not null } => Role.Leader,
        { IsCandidate: true } => Role.Candidate,
        _ => Role.Follower,
    };

    /// <summary>The leader of the current term, even if it is inactive; null if this node knows none.</summary>
    public string? LeaderId => _state.Leader is not null ? _state.Options.NodeId : _state.Follower?.Leader.Id;

    /// <summary>The leader of the current term; null if it is unknown or inactive.</summary>
    public string? ActiveLeaderId =>
        _state.Follower is not null && !_state.IsActive(_state.Follower.Leader) ? null : LeaderId;

    /// <summary>The leader of this follower if its heartbeat is late; otherwise null.</summary>
    public string? OverdueLeaderId => Now - _state.LastLeaderContactAt > RaftTimeouts.Heartbeat ? LeaderId : null;

    /// <summary>Whether this node is, or is in contact with, a leader that reaches a majority (Rule 4).</summary>
    public bool HasActiveLeader => _state.HasActiveLeader;

    /// <summary>Whether this node is the leader and enough voters are active to commit an entry.</summary>
    public bool CanCommit => _state.Leader?.CanCommit ?? false;

    /// <summary>
    /// Whether this node is the leader but has lacked a commit quorum for at least 1 s, and may have been replaced.
    /// </summary>
    public bool HasLostQuorum => _state.Leader?.HasLostQuorum ?? false;

    /// <summary>
    /// The time, on the scale of <see cref="RaftNode.Tick"/>, before which no later leader commits an entry (Rule 17);
    /// <see cref="TimeSpan.MinValue"/> without a lease. The driver must stop using the lease before it sends the
    /// messages of the step in which this node steps down.
    /// </summary>
    public TimeSpan LeaseExpiresAt => _state.Leader?.Lease.ExpiresAt ?? TimeSpan.MinValue;

    /// <summary>The length of the leases that this leader asks for; zero on any other node.</summary>
    public TimeSpan LeaseDuration => TimeSpan.FromMilliseconds(_state.Leader?.Lease.DurationMs ?? 0);

    /// <summary>Whether no commit quorum has recently confirmed that this node leads.</summary>
    public bool IsLeadershipInDoubt => _state.Leader is not { CanCommit: true, Lease.IsOverdue: false };

    /// <summary>
    /// Whether this node is a new leader whose predecessor may still be serving reads. Its cluster time can be behind
    /// the predecessor's until then, so it must not decide what has expired (Rule 15).
    /// </summary>
    public bool IsPreviousLeaseActive => _state.Leader?.Lease.IsPreviousLeaseActive ?? false;

    /// <summary>Whether a leadership transfer is in progress, during which new proposals must wait.</summary>
    public bool IsTransferringLeadership => _state.Leader?.Transfer.IsInProgress ?? false;

    /// <summary>
    /// Whether the target of a transfer has been told to campaign. A further entry would cost it the votes of the nodes
    /// that have that entry.
    /// </summary>
    public bool IsSuccessorCampaigning => _state.Leader?.Transfer.IsTargetCampaigning ?? false;

    /// <summary>Whether this node is the leader, and this step has its checks, about once a second.</summary>
    public bool IsCheckDue => _state.Leader?.IsCheckDue ?? false;

    /// <summary>The progress of each of the <see cref="Peers"/>; empty unless this node is the leader.</summary>
    public ImmutableArray<Progress> Followers =>
        ImmutableCollectionsMarshal.AsImmutableArray(_state.Leader?.Followers ?? []);

    /// <summary>The health in the last message from the current term's leader; the default if there is none.</summary>
    public NodeHealth LeaderHealth => _state.Follower?.LeaderHealth ?? default;

    /// <summary>The ID of this node's cluster; empty until the node has bootstrapped or joined one.</summary>
    public string ClusterId => _state.ClusterId;

    /// <summary>The clusters that this one has been recovered from, oldest first (Rule 26).</summary>
    public string[] FormerClusterIds => _state.Log.ConfigAt(LastIndex)?.FormerClusterIds?.Split(',') ?? [];

    /// <summary>The cluster's format according to the latest configuration, committed or not (Rule 16).</summary>
    public int Format => _state.Format;

    /// <summary>
    /// The settings in effect: the latest persisted ones on the leader, and the latest committed ones on other nodes.
    /// Null before bootstrap.
    /// </summary>
    public ClusterSettings? Settings => _state.Settings;

    /// <summary>The latest settings in the log, committed or not; null before bootstrap.</summary>
    public ClusterSettings? LatestSettings => _state.Log.ConfigAt(_state.LastIndex)?.Settings;

    /// <summary>The members of the latest configuration, committed or not, or else the initial ones.</summary>
    public IReadOnlyList<Member> Members => _state.Roster.Members;

    /// <summary>The members of the latest committed configuration; empty before bootstrap.</summary>
    public IReadOnlyList<Member> CommittedMembers => _state.Log.ConfigAt(_state.CommitIndex)?.Members ?? [];

    /// <inheritdoc cref="RaftOptions.Nodes"/>
    public IReadOnlyList<string> InitialNodes => _state.Options.Nodes;

    /// <summary>Whether a membership change is uncommitted or in its joint configuration (Rule 22).</summary>
    public bool IsChangingMembers => _state.Roster.HasUncommittedChange || _state.Quorum.IsJoint;

    /// <summary>Whether this node is part of its cluster. Unless it is active, it must not serve clients.</summary>
    public MemberStatus MemberStatus => _state.Roster.Status;

    /// <summary>This node's role in the latest configuration; a learner if that does not list it.</summary>
    public MemberRole OwnRole => _state.Quorum.OwnRole;

    /// <summary>Whether this node is being removed or demoted, and must transfer any leadership (Rule 22).</summary>
    public bool IsLeaving => _state.Quorum.OwnRole.IsLosingVote && !_state.Roster.HasUncommittedChange;

    /// <summary>Whether this node knows that it has been removed from its cluster (Rule 22).</summary>
    public bool IsRemoved => _state.IsRemoved;

    /// <summary>The number of members that can acknowledge a write: the voters, except for the leader.</summary>
    public int FollowerCount => Math.Max(0, _state.Quorum.VoterCount - 1);

    /// <summary>The quorums of the voters that remain after the current membership change, if any.</summary>
    public Quorums Quorums => _state.Quorum.New;

    /// <summary>Whether the latest committed configuration lists this node with its current store (Rule 11).</summary>
    public bool IsStoreListed => _state.IsStoreListed;

    /// <summary>Whether this node counts towards quorums, by its store (Rule 11) and its role (Rule 22).</summary>
    public bool IsVoter => IsStoreListed && _state.Quorum.OwnRole.IsVoting;

    /// <summary>Whether this node is an active member that has all that the current leader has committed.</summary>
    public bool IsCaughtUp => _state.Leader?.HasCommittedInTerm
        ?? (_state.Follower is { HasCommittedAll: true } && IsStoreListed && MemberStatus == MemberStatus.Active);

    /// <summary>
    /// The other members of the latest and of the committed configuration; none if this node has been removed.
    /// </summary>
    public ReadOnlyList<Peer> Peers => _state.Peers;

    /// <summary>The <see cref="Peers"/>, and the other nodes that are connected or were the last leader.</summary>
    public ReadOnlyList<Peer> KnownNodes => _state.Roster.All;

    /// <summary>The addresses and roles of the <see cref="Peers"/>. The list is replaced when they change.</summary>
    public IReadOnlyList<Member> PeerMembers => _state.Roster.PeerMembers;

    /// <summary>Why this node cannot participate and what the operator should do; null if it can.</summary>
    public string? ExclusionReason => _state.ExclusionReason;

    /// <summary>What this node's store stands for.</summary>
    public StoreState StoreState => _state.StoreState;

    /// <summary>Whether this node's store is damaged, so that the node avoids leading and asks to rebuild.</summary>
    public bool IsDamaged => _state.IsDamaged;

    /// <summary>Whether this node has so many entries to apply that its log must not grow (Rule 12).</summary>
    public bool IsApplyBehind => _state.IsApplyBehind;

    /// <summary>Whether the leader has allowed this node to replace its damaged store (Rule 20).</summary>
    public bool MayRebuild => _state.MayRebuild;

    /// <summary>Whether <see cref="RaftNode.Halt"/> was called. The log may then be ahead of the store.</summary>
    public bool IsHalted => _state.IsHalted;

    /// <summary>The terms of the log's entries.</summary>
    public LogTerms Terms => _state.Terms;

    /// <summary>The index of the oldest entry that is not compacted; <c>LastIndex + 1</c> if there is none.</summary>
    public long FirstIndex => _state.FirstIndex;

    /// <summary>The index of the last entry.</summary>
    public long LastIndex => _state.LastIndex;

    /// <summary>The highest index that is persisted on this node.</summary>
    public long PersistedIndex => _state.PersistedIndex;

    /// <summary>The highest index that this node knows to be committed. Never decreases.</summary>
    public long CommitIndex => _state.CommitIndex;

    /// <summary>The index up to which all entries are visible to readers on this node.</summary>
    public long VisibleIndex => _state.VisibleIndex;

    /// <summary>The index up to which all entries are committed and visible, and may therefore be applied.</summary>
    public long ApplicableIndex => _state.ApplicableIndex;

    /// <summary>
    /// The index after which entries count towards <see cref="RaftLimits.MaxPendingEntries"/> on the leader: the commit
    /// index, or a lower one if writes commit but wait for W, and could outrun the follower that they wait for
    /// (Rule 12).
    /// </summary>
    public long PendingAfterIndex => _state.Leader?.Tracker.GetPendingAfterIndex() ?? CommitIndex;

    /// <summary>The approximate size of the entries after <see cref="PendingAfterIndex"/>.</summary>
    public long PendingBytes => _state.Log.BytesBetween(PendingAfterIndex, LastIndex);

    /// <summary>How many fragments of a large write may be on their way to a quorum (Rule 18).</summary>
    /// <remarks>The slowest link that the quorum needs decides, because other writes queue behind them there.</remarks>
    public long FragmentWindow
    {
        get
        {
            var bytes = Followers
                .Where(follower => follower.IsVoter && IsActive(follower.Peer))
                .Select(follower => Math.Min(follower.Peer.Link.WantedBytes, _state.GetWindowBytes(follower.Peer)))
                .OrderDescending()
                .Take(NeededFollowerCount)
                .LastOrDefault();
            var limits = _state.Options.Limits;
            return Math.Max(limits.MinWindowFragments, bytes / limits.FragmentBytes);
        }
    }

    /// <summary>
    /// The shortest round trip to the most distant follower that a write has to wait for; zero if there is none.
    /// </summary>
    public TimeSpan QuorumRoundTrip => Followers
        .Where(follower => follower.IsVoter && IsActive(follower.Peer))
        .Select(follower => follower.Peer.Link.RoundTrip ?? TimeSpan.Zero)
        .Order()
        .Take(NeededFollowerCount)
        .LastOrDefault();

    /// <summary>How many followers a write waits for.</summary>
    private int NeededFollowerCount => Math.Max(Settings?.WriteQuorum ?? 0, Quorums.Commit);

    /// <summary>The total size of the entries in the log and of those that this process has compacted.</summary>
    public long AppendedBytes => _state.Log.EndOffset;

    /// <summary>The cluster time minus the time passed to <see cref="RaftNode.Tick"/>.</summary>
    public TimeSpan ClockOffset => _state.Clock.Offset;

    /// <summary>
    /// On the leader, the <see cref="RaftNode.UnixOffsetMs"/> that a step of a majority's wall clocks called for at the
    /// last heartbeat; otherwise null.
    /// </summary>
    public long? WantedUnixOffsetMs => _state.Leader?.WallClocks.WantedUnixOffsetMs;

    /// <summary>The state behind this view, for the checks of the simulation.</summary>
    internal RaftState State => _state;

    /// <summary>Whether a peer is connected and has sent a message recently, by default within 4 s.</summary>
    public bool IsActive(Peer peer) => _state.IsActive(peer);

    /// <summary>Whether a follower has every entry that this leader had at its previous check.</summary>
    public bool IsKeepingUp(Progress follower) => _state.Leader?.IsKeepingUp(follower) ?? false;

    /// <summary>Counts a peer's recent failures to take or to hold leadership (Rule 13).</summary>
    public int CountFailures(Peer peer) => _state.Cooldowns.CountFailures(peer);

    /// <summary>Whether a peer should not lead yet, because it has failed repeatedly (Rule 13).</summary>
    /// <param name="peer">Another node.</param>
    /// <param name="limit">The time after its last failure at which even a longer cooldown counts as over.</param>
    public bool IsCoolingDown(Peer peer, TimeSpan limit) => _state.Cooldowns.IsCoolingDown(peer, limit);

    /// <summary>Returns what remains of a peer's cooldown; null if it has none.</summary>
    public TimeSpan? GetCooldown(Peer peer) => peer.CooldownEndsAt > Now ? peer.CooldownEndsAt - Now : null;

    /// <summary>Returns a member or a connected node; null for any other ID.</summary>
    public Peer? FindPeer(string id) => _state.Roster.Find(id);

    /// <summary>Returns the progress of another member; null for any other ID, or unless this node leads.</summary>
    public Progress? FindFollower(string id) => _state.Leader?.FindFollower(id);

    /// <summary>Returns the size of the entries after an index, rounded to whole batches.</summary>
    public long GetLogBytesAfter(long index) => _state.Log.BytesBetween(index, _state.LastIndex);

    /// <summary>Checks whether the log contains the entry at a position.</summary>
    /// <returns>True if it does, false if the entry is permanently lost, and null if it may still arrive.</returns>
    public bool? ContainsEntry(LogPosition position)
    {
        if (position.Index <= _state.LastIndex && _state.Terms.TermAt(position.Index) == position.Term)
        {
            return true;
        }

        // Only committed entries prove a loss, because the uncommitted local entries may yet be truncated.
        var isLost = position.Index <= _state.CommitIndex || _state.Terms.TermAt(_state.CommitIndex) > position.Term;
        return isLost ? false : null;
    }

    /// <summary>
    /// Counts the followers on which an entry is persisted and visible. A follower uses the visible indexes in the
    /// leader's last message, and returns 0 for an uncommitted entry.
    /// </summary>
    public int CountAcknowledgements(long index)
    {
        if (_state.Leader is not null)
        {
            return _state.Leader.CountAcknowledgements(index);
        }

        return index <= _state.CommitIndex ? _state.Follower?.CountAcknowledgements(index) ?? 0 : 0;
    }

    /// <summary>
    /// Whether a commit quorum has responded to a read-index round. Every election quorum overlaps that quorum, so no
    /// later term had a leader when the round started.
    /// </summary>
    public bool IsTermConfirmed(long round) => _state.Leader?.IsTermConfirmed(round) ?? false;
}
