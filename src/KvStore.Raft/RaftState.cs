using System.Collections.Immutable;
using System.Runtime.InteropServices;

namespace KvStore.Raft;

/// <summary>
/// The state that all roles share: term, vote and log, as in figure 2 of the Raft paper, plus the peers, the clocks
/// and the output of the current step. The driver reads this state between steps of <see cref="RaftNode"/>.
/// </summary>
public abstract class RaftState(
    RaftOptions options, string storeId, HardState hardState, LogBounds bounds, Random random)
{
    /// <summary>How long a request waits for its response. A peer that is silent for this long is inactive.</summary>
    internal static readonly TimeSpan ResponseTimeout = TimeSpan.FromSeconds(4);

    /// <summary>How long a connected leader may be silent. Long enough to tolerate a slow fsync.</summary>
    internal static readonly TimeSpan ElectionTimeout = TimeSpan.FromSeconds(6);

    // A store that was restored from a snapshot file has a format but no configuration yet.
    private readonly int _initialFormat = hardState.Format;
    private readonly LogPosition? _initialRemovedAt = hardState.RemovedAt;

    // The output of the current step.
    private readonly List<RaftEvent> _events = [];
    private readonly List<LogChange> _logChanges = [];
    private readonly List<ProgressUpdate> _progressUpdates = [];
    private readonly List<SendRequest> _sendRequests = [];
    private readonly List<(string To, Message Message)> _messagesAfterSync = [];

    private Roster? _roster;

    /// <summary>The current term, which is the highest that this node has adopted.</summary>
    public long Term { get; internal set; } = hardState.Term;

    /// <summary>The node's role in the current term.</summary>
    public Role Role
    {
        get
        {
            if (Leader is not null)
            {
                return Role.Leader;
            }

            return IsCandidate ? Role.Candidate : Role.Follower;
        }
    }

    /// <summary>The leader of the current term, even if it is inactive; null if this node knows none.</summary>
    public string? LeaderId => Leader is not null ? Options.NodeId : Follower?.Leader.Id;

    /// <summary>The leader of the current term; null if it is unknown or inactive.</summary>
    public string? ActiveLeaderId => Follower is not null && !IsActive(Follower.Leader) ? null : LeaderId;

    /// <summary>Whether this node is, or is in contact with, a leader that reaches a majority (Rule 4).</summary>
    public bool HasActiveLeader => Leader?.HasMajority ?? (Now - LastLeaderContactAt < ElectionTimeout);

    /// <summary>Whether this node is the leader and enough voters are active to commit an entry.</summary>
    public bool CanCommit => Leader?.CanCommit ?? false;

    /// <summary>
    /// Whether this node is the leader but has lacked a commit quorum for at least 1 s, and may have been replaced.
    /// </summary>
    public bool HasLostQuorum => Leader?.HasLostQuorum ?? false;

    /// <summary>
    /// The time, on the scale of <see cref="RaftNode.Tick"/>, before which no later leader commits an entry (Rule 17);
    /// <see cref="TimeSpan.MinValue"/> without a lease. The driver must stop using the lease before it sends the
    /// messages of the step in which this node steps down.
    /// </summary>
    public TimeSpan LeaseExpiresAt => Leader?.Lease.ExpiresAt ?? TimeSpan.MinValue;

    /// <summary>Whether a leadership transfer is in progress, during which new proposals must wait.</summary>
    public bool IsTransferringLeadership => Leader?.Transfer.IsInProgress ?? false;

    /// <summary>Whether this node is being removed, so that it must transfer any leadership (Rule 22).</summary>
    public bool IsLeaving => Quorum.OwnRole == MemberRole.Outgoing && !Roster.HasUncommittedChange;

    /// <summary>Whether this node is the leader, and sends a heartbeat at the end of this step.</summary>
    public bool IsHeartbeatDue => Leader?.IsHeartbeatDue ?? false;

    /// <summary>The quorums of the voters that remain after the current membership change, if any.</summary>
    public Quorums Quorums => Quorum.New;

    /// <summary>Why this node cannot participate and what the operator should do; null if it can.</summary>
    public string? ExclusionReason { get; internal set; }

    /// <summary>What this node's store stands for.</summary>
    public StoreState StoreState { get; internal set; } = options.StoreState;

    /// <summary>Whether this node's store is damaged, so that the node avoids leading and asks to rebuild.</summary>
    public bool IsDamaged { get; internal set; } = options.StoreState == StoreState.Placeholder;

    /// <summary>Whether the leader has allowed this node to replace its damaged store (Rule 20).</summary>
    public bool MayRebuild { get; internal set; }

    /// <summary>Whether <see cref="RaftNode.Halt"/> was called. The log may then be ahead of the store.</summary>
    public bool IsHalted { get; internal set; }

    /// <summary>The ID of this node's cluster; empty until the node has bootstrapped or joined one.</summary>
    public string ClusterId { get; internal set; } = hardState.ClusterId;

    /// <summary>Whether the log has an entry after the bootstrap configuration (Rule 11).</summary>
    public bool BelongsToCluster => ClusterId.Length > 0 && LastIndex > BootstrapIndex;

    /// <summary>
    /// Whether the latest committed configuration lists this node's store, so that the node may vote (Rule 11). Each
    /// candidate decides by its own configuration whether the vote counts.
    /// </summary>
    public bool IsVoter => Log.ConfigAt(CommitIndex)?.GetStoreId(Options.NodeId) == StoreId;

    /// <summary>The members of the latest configuration, committed or not, or else the initial ones.</summary>
    public IReadOnlyList<Member> Members => Roster.Members;

    /// <summary>The members of the latest committed configuration; empty before bootstrap.</summary>
    public IReadOnlyList<Member> CommittedMembers => Log.ConfigAt(CommitIndex)?.Members ?? [];

    /// <summary>Whether a membership change is uncommitted or in its joint configuration (Rule 22).</summary>
    public bool IsChangingMembers => Roster.HasUncommittedChange || Quorum.IsJoint;

    /// <summary>Whether this node is part of its cluster. Unless it is active, it must not serve clients.</summary>
    public MemberStatus MemberStatus => Roster.Status;

    /// <summary>Whether this node knows that it has been removed from its cluster (Rule 22).</summary>
    public bool IsRemoved => MemberStatus == MemberStatus.Removed;

    /// <summary>The number of members that can acknowledge a write: all but the learners and the leader.</summary>
    public int FollowerCount => Math.Max(0, Quorum.VoterCount - 1);

    /// <summary>Whether this node is an active voter that has all that the current leader has committed.</summary>
    public bool IsCaughtUp => Leader?.HasCommittedInTerm
        ?? (Follower is { HasCommittedAll: true } && IsVoter && MemberStatus == MemberStatus.Active);

    /// <summary>
    /// The settings in effect: the latest persisted ones on the leader, and the latest committed ones on other nodes.
    /// Null before bootstrap.
    /// </summary>
    public ClusterSettings? Settings => Log.ConfigAt(Leader is null ? CommitIndex : PersistedIndex)?.Settings;

    /// <summary>The latest settings in the log, committed or not; null before bootstrap.</summary>
    public ClusterSettings? LatestSettings => Log.ConfigAt(LastIndex)?.Settings;

    /// <summary>The cluster's format according to the latest configuration, committed or not (Rule 16).</summary>
    /// <remarks>The log of an upgraded cluster can start with configurations of formats that are long over.</remarks>
    public int Format => Math.Max(Log.ConfigAt(LastIndex)?.Format ?? _initialFormat, FormatVersions.Oldest);

    /// <summary>The terms of the log's entries.</summary>
    public LogTerms Terms => Log.Terms;

    /// <summary>The index of the oldest entry that is not compacted; <c>LastIndex + 1</c> if there is none.</summary>
    public long FirstIndex => Log.FirstIndex;

    /// <summary>The index of the last entry.</summary>
    public long LastIndex => Log.LastIndex;

    /// <summary>The highest index that is persisted on this node.</summary>
    public long PersistedIndex => Log.PersistedIndex;

    /// <summary>The highest index that this node knows to be committed. Never decreases.</summary>
    public long CommitIndex => Log.CommitIndex;

    /// <summary>What the driver passes to this node's peers; see <see cref="NodeHealth"/>.</summary>
    public NodeHealth Health { get; set; }

    /// <summary>The health in the last message from the current term's leader; the default if there is none.</summary>
    public NodeHealth LeaderHealth => Follower?.LeaderHealth ?? default;

    /// <summary>The approximate size of the entries after <see cref="CommitIndex"/>.</summary>
    public long UncommittedBytes => Log.BytesBetween(CommitIndex, LastIndex);

    /// <summary>The total size of the entries in the log and of those that this process has compacted.</summary>
    public long AppendedBytes => Log.EndOffset;

    /// <summary>The index up to which all entries are committed and visible, and may therefore be applied.</summary>
    public long ApplicableIndex => Math.Min(CommitIndex, VisibleIndex);

    /// <summary>The index up to which all entries are visible to readers on this node.</summary>
    public long VisibleIndex => Visibility.Entries.UpTo;

    /// <summary>
    /// The other members of the latest and of the committed configuration; none if this node has been removed.
    /// </summary>
    public ReadOnlyList<Peer> Peers => Roster.Peers;

    /// <summary>The <see cref="Peers"/>, and the other nodes that are connected or were the last leader.</summary>
    public ReadOnlyList<Peer> KnownNodes => Roster.All;

    /// <summary>The addresses and roles of the <see cref="Peers"/>. The list is replaced when they change.</summary>
    public IReadOnlyList<Member> PeerMembers => Roster.PeerMembers;

    /// <summary>The progress of each of the <see cref="Peers"/>; empty unless this node is the leader.</summary>
    public ImmutableArray<Progress> Followers => ImmutableCollectionsMarshal.AsImmutableArray(Leader?.Followers ?? []);

    /// <summary>The cluster time since the Unix epoch, minus the time passed to <see cref="RaftNode.Tick"/>.</summary>
    public TimeSpan ClockOffset => Clock.Offset;

    internal RaftOptions Options { get; } = options;

    internal Roster Roster => _roster ??= new(this, _initialRemovedAt);

    /// <inheritdoc cref="Roster.Quorum"/>
    internal JointQuorum Quorum => Roster.Quorum;

    internal Random Random { get; } = random;

    internal RaftLog Log { get; } = new(hardState, bounds);

    internal VisibilityTracker Visibility { get; } = new(bounds.LastIndex);

    /// <summary>The entries that become visible in this step.</summary>
    internal List<long> NewlyVisible { get; } = [];

    internal ClusterClock Clock { get; } = new(Math.Max(hardState.ClusterTimeMs, bounds.TimeMs));

    /// <summary>This node's leader state; null unless it is the leader.</summary>
    internal LeaderState? Leader { get; set; }

    /// <summary>This node's follower state; null unless another node is known to lead the current term.</summary>
    internal FollowerState? Follower { get; set; }

    internal bool IsCandidate { get; set; }

    /// <summary>The node that this node voted for in the current term; empty for none.</summary>
    internal string VotedFor { get; set; } = hardState.VotedFor;

    /// <summary>
    /// The time of the last message from a leader with a majority. Null if the leader has since lost its majority, its
    /// connection or its term.
    /// </summary>
    internal TimeSpan? LastLeaderContactAt { get; set; }

    /// <summary>The latest lease that this node has granted, which it reports with its votes.</summary>
    internal GrantedLease GrantedLease { get; set; }

    /// <inheritdoc cref="HardState.BootstrapIndex"/>
    internal long BootstrapIndex { get; set; } = hardState.BootstrapIndex;

    /// <summary>The ID of this node's store.</summary>
    internal string StoreId { get; private set; } = storeId;

    /// <summary>The ID to assign to the store when this step is persisted; null to keep the current one.</summary>
    internal string? NewStoreId { get; set; }

    /// <inheritdoc cref="HardState.StartupSettings"/>
    internal ClusterSettings? StartupSettings { get; set; } = hardState.StartupSettings;

    /// <summary>The monotonic time of the current step.</summary>
    public TimeSpan Now { get; internal set; }

    /// <summary>The wall clock of the current step, in Unix milliseconds.</summary>
    internal long WallClockMs { get; set; }

    /// <summary>Whether a process pause preceded this step, so that its messages may be old.</summary>
    internal bool WasProcessPaused { get; set; }

    /// <summary>Whether the next <see cref="Ready"/> must include the <see cref="HardState"/>.</summary>
    internal bool IsHardStateDirty { get; set; }

    /// <summary>Whether this node is shutting down, and so must not become leader.</summary>
    internal bool IsStopping { get; set; }

    /// <summary>Whether this node may start an election (Rules 11 and 22).</summary>
    internal bool CanCampaign => IsVoter && Quorum.OwnRole != MemberRole.Learner && !IsRemoved && !IsStopping;

    /// <summary>Whether this node is the preferred leader and is fit to lead.</summary>
    internal bool IsPreferredLeader => !IsDamaged
        && (Log.ConfigAt(CommitIndex)?.Settings.PreferredLeader ?? BootstrapNodeId) == Options.NodeId;

    /// <summary>The node that creates the cluster if there is none; null if this node only joins one.</summary>
    internal string? BootstrapNodeId => Options.Nodes is [var first, ..] ? first : null;

    /// <summary>The last entry that this node knows to be committed.</summary>
    internal LogPosition CommitPosition => Terms.PositionAt(CommitIndex);

    internal ClockReading ClockReading => Clock.IsSynchronized
        ? new ClockReading(Clock.GetTimeMs(Now), IsClusterTime: true)
        : new ClockReading(WallClockMs, IsClusterTime: false);

    /// <summary>Whether a peer is connected and has sent a message within the response timeout.</summary>
    public bool IsActive(Peer peer) => peer.IsConnected && Now - peer.LastContactAt < ResponseTimeout;

    /// <summary>Whether a follower has every entry that this leader had at its previous heartbeat.</summary>
    public bool IsKeepingUp(Progress follower) => Leader?.IsKeepingUp(follower) ?? false;

    /// <summary>Returns the size of the entries after an index, rounded to whole batches.</summary>
    public long GetLogBytesAfter(long index) => Log.BytesBetween(index, LastIndex);

    /// <summary>Returns a member or a connected node; null for any other ID.</summary>
    public Peer? FindPeer(string id) => Roster.Find(id);

    /// <summary>Checks whether the log contains the entry at a position.</summary>
    /// <returns>True if it does, false if the entry is permanently lost, and null if it may still arrive.</returns>
    public bool? ContainsEntry(LogPosition position)
    {
        if (position.Index <= LastIndex && Terms.TermAt(position.Index) == position.Term)
        {
            return true;
        }

        // Only committed entries prove a loss, because the uncommitted local entries may yet be truncated.
        var isLost = position.Index <= CommitIndex || Terms.TermAt(CommitIndex) > position.Term;
        return isLost ? false : null;
    }

    /// <summary>Whether an entry is persisted on this node and visible to its readers.</summary>
    public bool IsVisible(long index) => Visibility.Entries.Contains(index);

    /// <summary>
    /// Counts the followers on which an entry is persisted and visible. A follower uses the visible indexes in the
    /// leader's last message, and returns 0 for an uncommitted entry.
    /// </summary>
    public int CountAcknowledgements(long index)
    {
        if (Leader is not null)
        {
            return Leader.CountAcknowledgements(index);
        }

        return Follower is not null && index <= CommitIndex ? Follower.CountAcknowledgements(index) : 0;
    }

    /// <summary>Sends a message before this step's fsync. The message must not depend on unpersisted state.</summary>
    internal void Send(Peer peer, Message message)
    {
        if (CanReadFormat(peer))
        {
            _sendRequests.Add(new SendRequest.WithoutPayload(peer.Id, WithHeader(message)));
        }
    }

    /// <summary>Asks the driver to read log entries and send them before this step's fsync.</summary>
    internal void SendEntries(Peer peer, EntriesMessage template)
    {
        if (CanReadFormat(peer))
        {
            _sendRequests.Add(new SendRequest.Entries(peer.Id, WithHeader(template)));
        }
    }

    /// <summary>Asks the driver to read the next snapshot chunk and send it.</summary>
    internal void SendChunk(Peer peer, InstallSnapshot template)
    {
        if (CanReadFormat(peer))
        {
            _sendRequests.Add(new SendRequest.Chunk(peer.Id, WithHeader(template)));
        }
    }

    /// <summary>Sends a message after this step's fsync.</summary>
    internal void SendAfterSync(Peer peer, Message message)
    {
        if (CanReadFormat(peer))
        {
            _messagesAfterSync.Add((peer.Id, WithHeader(message)));
        }
    }

    internal void Emit(RaftEvent raftEvent) => _events.Add(raftEvent);

    internal void ReportProgress(string followerId, long firstIndex, long lastIndex, bool isVisible) =>
        _progressUpdates.Add(new ProgressUpdate(followerId, firstIndex, lastIndex, isVisible));

    internal void AddLogChange(LogChange change) => _logChanges.Add(change);

    /// <summary>Appends new entries of the current term.</summary>
    /// <param name="config">The configuration, if the first entry is a configuration entry.</param>
    /// <returns>The index of the first entry.</returns>
    internal long AppendAsLeader(int count, int bytes, ClusterConfig? config = null)
    {
        var firstIndex = LastIndex + 1;
        TermStart[]? terms = Terms.LastTerm == Term ? null : [new TermStart(Term, firstIndex)];
        ConfigEntry[]? configs = config is null || Log.RepeatsLatestConfig(config) ? null : [new(firstIndex, config)];
        IsHardStateDirty |= Log.Append(firstIndex, count, bytes, terms, configs);
        Visibility.Add(firstIndex, count, lagMs: null, lagOffset: 0, Now);
        Roster.Update();
        return firstIndex;
    }

    /// <summary>Appends a configuration entry on the leader's own initiative, and returns its index.</summary>
    internal long AppendConfig(ClusterConfig config)
    {
        var index = AppendAsLeader(1, RaftLog.ConfigBytes, config);
        AddLogChange(new LogChange.AppendConfig(index, Term));
        return index;
    }

    /// <summary>Appends the entries of a message, skipping those that the log already has.</summary>
    internal void AppendReceived(EntriesMessage message, IReadOnlyList<int>? lagMs)
    {
        var firstIndex = LastIndex + 1;
        var count = (int)(message.LastIndex - LastIndex);
        if (count > 0)
        {
            AddLogChange(new LogChange.Append(message, firstIndex));
            IsHardStateDirty |= Log.Append(firstIndex, count, message.PayloadBytes, message.Terms, message.Configs);
            Visibility.Add(firstIndex, count, lagMs, lagOffset: (int)(firstIndex - message.FirstIndex), Now);
            Roster.Update();
        }
    }

    /// <summary>Removes the entries after an index, because the leader or a peer with a newer log lacks them.</summary>
    /// <returns>
    /// False, without truncating, if any of them is committed. That happens only if stores were replaced by stale
    /// copies.
    /// </returns>
    internal bool TryTruncate(long lastIndex, string peerId)
    {
        if (lastIndex < CommitIndex)
        {
            ExclusionReason = $"{peerId} lacks committed entries that {Options.NodeId} has, up to index {CommitIndex}, "
                + "because data directories were replaced by stale copies. "
                + $"Stop all nodes and bootstrap a new cluster from the data of {Options.NodeId}.";
            Emit(new RaftEvent.CommittedEntriesMissing(peerId, CommitIndex));
            return false;
        }

        ExclusionReason = null;
        if (lastIndex < LastIndex)
        {
            Log.Truncate(lastIndex);
            Visibility.Truncate(lastIndex);
            IsHardStateDirty = true;
            AddLogChange(new LogChange.Truncate(lastIndex, peerId));
            Emit(new RaftEvent.LogTruncated(peerId, lastIndex));
            Roster.Update();
        }

        return true;
    }

    /// <summary>Advances the commit index. A lower index is ignored.</summary>
    internal void CommitTo(long index)
    {
        if (index > CommitIndex)
        {
            // Voters are defined by the committed configuration, so its commitment must survive a restart.
            IsHardStateDirty |= Log.ConfigsBetween(CommitIndex + 1, index) is not null;
            Log.CommitIndex = index;
            Roster.Update();
        }
    }

    /// <summary>Collects the output of this step.</summary>
    /// <param name="firstIndex">The new first index if the log was compacted; otherwise null.</param>
    private protected Ready CreateReady(long? firstIndex) => new(
        new(_events),
        new(_logChanges),
        firstIndex,
        new(_progressUpdates),
        new(_sendRequests),
        NewStoreId,
        IsHardStateDirty ? CreateHardState() : null,
        new(NewlyVisible),
        new(_messagesAfterSync));

    /// <summary>Marks this step's changes as persisted and clears its output.</summary>
    private protected void CompleteStep()
    {
        Log.PersistedIndex = LastIndex;
        StoreId = NewStoreId ?? StoreId;
        NewStoreId = null;
        IsHardStateDirty = false;
        _events.Clear();
        _logChanges.Clear();
        _progressUpdates.Clear();
        _sendRequests.Clear();
        _messagesAfterSync.Clear();
        NewlyVisible.Clear();
    }

    private HardState CreateHardState()
    {
        var clusterTimeMs = Clock.IsSynchronized ? Clock.GetTimeMs(Now) : 0;
        return new HardState(
            Term, VotedFor, ClusterId, BootstrapIndex, CommitIndex, clusterTimeMs, StartupSettings, Format)
        {
            Terms = Terms.Starts,
            Configs = [.. Log.Configs],
            RemovedAt = Roster.RemovedAt,
        };
    }

    // Rule 16: nothing is sent to a peer that cannot read the cluster's format.
    private bool CanReadFormat(Peer peer) => peer.Format >= Format;

    private T WithHeader<T>(T message)
        where T : Message =>
        message with { ClusterId = ClusterId, Term = Term, StoreId = StoreId, CommitIndex = CommitIndex };
}
