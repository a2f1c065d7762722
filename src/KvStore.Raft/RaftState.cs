namespace KvStore.Raft;

/// <summary>
/// The state that all roles share, and the changes to it: term, vote and log, as in figure 2 of the Raft paper, plus
/// the store's condition and the clocks. <see cref="RaftStatus"/> documents the members that the driver sees.
/// </summary>
internal sealed class RaftState(
    RaftOptions options, string storeId, HardState hardState, LogBounds bounds, Random random)
{
    /// <summary>How long a request waits for its response.</summary>
    public static readonly TimeSpan ResponseTimeout = TimeSpan.FromSeconds(4);

    // A store that was restored from a snapshot file has a format but no configuration yet.
    private readonly int _initialFormat = hardState.Format;
    private readonly LogPosition? _initialRemovedAt = hardState.RemovedAt;

    public RaftOptions Options { get; } = options;

    public RaftTimeouts Timeouts => Options.Timeouts;

    public Random Random { get; } = random;

    public RaftLog Log { get; } = new(hardState, bounds);

    public VisibilityTracker Visibility { get; } = new(bounds.LastIndex);

    public ClusterClock Clock { get; } = new(Math.Max(hardState.ClusterTimeMs, bounds.TimeMs));

    public Roster Roster => field ??= new(this, _initialRemovedAt);

    public Cooldowns Cooldowns => field ??= new(this);

    public StepOutput Output => field ??= new(this);

    public long Term { get; private set; } = hardState.Term;

    /// <summary>The node that this node voted for in the current term; empty for none.</summary>
    public string VotedFor { get; private set; } = hardState.VotedFor;

    /// <summary>This node's leader state; null unless it is the leader.</summary>
    public LeaderState? Leader { get; set; }

    /// <summary>This node's follower state; null unless another node is known to lead the current term.</summary>
    public FollowerState? Follower { get; set; }

    public bool IsCandidate { get; set; }

    /// <summary>
    /// When a leader with a majority was last heard from. Null if the leader has since lost its majority, its
    /// connection or its term.
    /// </summary>
    public TimeSpan? LastLeaderContactAt { get; set; }

    /// <summary>The latest lease that this node has granted, which it reports with its votes.</summary>
    public GrantedLease GrantedLease { get; set; }

    /// <inheritdoc cref="VoteResponse.LeaderTimeMs"/>
    public long LeaderTimeMs { get; set; }

    /// <inheritdoc cref="RaftNode.HeldTimeMs"/>
    public long HeldTimeMs { get; set; }

    /// <inheritdoc cref="AppendResponse.LedUntilMs"/>
    public long LedUntilMs { get; private set; }

    public string ClusterId { get; set; } = hardState.ClusterId;

    /// <inheritdoc cref="HardState.BootstrapIndex"/>
    public long BootstrapIndex { get; set; } = hardState.BootstrapIndex;

    /// <inheritdoc cref="HardState.StartupSettings"/>
    public ClusterSettings? StartupSettings { get; set; } = hardState.StartupSettings;

    /// <inheritdoc cref="HardState.IsStartupWriteQuorumChosen"/>
    public bool IsStartupWriteQuorumChosen { get; set; } = hardState.IsStartupWriteQuorumChosen;

    /// <inheritdoc cref="HardState.HasLearnedOfCommit"/>
    public bool HasLearnedOfCommit { get; private set; } = hardState.HasLearnedOfCommit;

    /// <summary>Whether the next <see cref="Ready"/> must include the <see cref="HardState"/>.</summary>
    public bool IsHardStateDirty { get; set; }

    public string StoreId { get; private set; } = storeId;

    public StoreState StoreState { get; set; } = options.StoreState;

    public bool IsDamaged { get; set; } = options.StoreState == StoreState.Placeholder;

    public bool MayRebuild { get; set; }

    public string? ExclusionReason { get; set; }

    public bool IsHalted { get; set; }

    /// <summary>Whether this node is shutting down, and so must not become leader.</summary>
    public bool IsStopping { get; set; }

    /// <inheritdoc cref="AppendResponse.IsApplyBehind"/>
    public bool IsApplyBehind { get; set; }

    /// <inheritdoc cref="RaftNode.Health"/>
    public NodeHealth Health { get; set; }

    public TimeSpan Now { get; set; }

    /// <summary>The wall clock of the current step, in Unix milliseconds.</summary>
    public long WallClockMs { get; set; }

    /// <summary>Whether a process pause preceded this step.</summary>
    public bool WasProcessPaused { get; set; }

    /// <summary>Until when a message may have waited through the last process pause.</summary>
    public TimeSpan BacklogEndsAt { get; set; } = TimeSpan.MinValue;

    public LogTerms Terms => Log.Terms;

    public long FirstIndex => Log.FirstIndex;

    public long LastIndex => Log.LastIndex;

    public long PersistedIndex => Log.PersistedIndex;

    public long CommitIndex => Log.CommitIndex;

    public long VisibleIndex => Visibility.Entries.UpTo;

    public long ApplicableIndex => Math.Min(CommitIndex, VisibleIndex);

    /// <summary>The last entry that this node knows to be committed.</summary>
    public LogPosition CommitPosition => Terms.PositionAt(CommitIndex);

    public ReadOnlyList<Peer> Peers => Roster.Peers;

    /// <inheritdoc cref="Roster.Quorum"/>
    public JointQuorum Quorum => Roster.Quorum;

    public ClusterSettings? Settings => Log.ConfigAt(Leader is null ? CommitIndex : PersistedIndex)?.Settings;

    // The log of an upgraded cluster can start with configurations of formats that are long over.
    public int Format => Math.Max(Log.ConfigAt(LastIndex)?.Format ?? _initialFormat, FormatVersions.Oldest);

    public bool HasActiveLeader => Leader?.HasMajority ?? (Now - LastLeaderContactAt < Follower?.ElectionTimeout);

    public bool IsRemoved => Roster.Status == MemberStatus.Removed;

    /// <summary>Whether the log has an entry after the bootstrap configuration (Rule 11).</summary>
    public bool BelongsToCluster => ClusterId.Length > 0 && LastIndex > BootstrapIndex;

    /// <summary>
    /// Whether the latest committed configuration lists this node's store, so that the node may vote (Rule 11). Each
    /// candidate decides by its own configuration whether the vote counts.
    /// </summary>
    public bool IsStoreListed => Log.ConfigAt(CommitIndex)?.GetStoreId(Options.NodeId) == StoreId;

    /// <summary>Whether this node may start an election (Rules 11 and 22).</summary>
    public bool CanCampaign => IsStoreListed && Quorum.OwnRole.IsVoting && !IsRemoved && !IsStopping;

    /// <summary>Whether this node is the preferred leader and is fit to lead.</summary>
    public bool IsPreferredLeader => !IsDamaged && PreferredLeaderId == Options.NodeId;

    /// <summary>The preferred leader of the committed configuration, or else the bootstrap node.</summary>
    public string? PreferredLeaderId => Log.ConfigAt(CommitIndex)?.Settings.PreferredLeader ?? BootstrapNodeId;

    /// <summary>The node that creates the cluster if there is none; null if this node only joins one.</summary>
    public string? BootstrapNodeId => Options.Nodes is [var first, ..] ? first : null;

    public ClockReading ClockReading => Clock.IsSynchronized
        ? new ClockReading(Clock.GetTimeMs(Now), IsClusterTime: true)
        : new ClockReading(WallClockMs, IsClusterTime: false);

    /// <summary>Whether a peer is connected and has sent a message within the response timeout.</summary>
    public bool IsActive(Peer peer) => peer.IsConnected && Now - peer.LastContactAt < Timeouts.Inactivity;

    /// <summary>Returns how much a peer may be sent beyond what it has acknowledged (Rule 12).</summary>
    public long GetWindowBytes(Peer peer)
    {
        var limits = Options.Limits;
        if (peer.Link.WantedBytes <= limits.MinWindowBytes)
        {
            return limits.MinWindowBytes;
        }

        var sharerCount = Roster.All.Count(
            other => other == peer || (other.Link.IsBusy && other.Link.WantedBytes > limits.MinWindowBytes));

        // A suspended transfer sends nothing, but the driver still holds its unconfirmed chunks.
        var heldBytes = Roster.All.Sum(other => other.Snapshot is { IsSuspended: true } snapshot
            ? (long)(snapshot.NextChunkNumber - snapshot.ReceivedChunkCount) * limits.MaxMessageBytes
            : 0);
        var sharedBytes = Math.Max(0, limits.SharedWindowBytes - heldBytes);
        return Math.Min(peer.Link.WantedBytes, limits.MinWindowBytes + (sharedBytes / sharerCount));
    }

    /// <summary>Moves to a higher term, in which this node has no role and has not voted.</summary>
    public void EnterTerm(long term)
    {
        Invariant.Check(term > Term, $"Election Safety: cannot move from term {Term} to term {term}.");
        if (Leader is not null)
        {
            LedUntilMs = Math.Max(Clock.GetTimeMs(Now), HeldTimeMs);
            LeaderTimeMs = LedUntilMs;
        }

        Term = term;
        VotedFor = "";
        Leader = null;
        Follower = null;
        IsCandidate = false;
        IsHardStateDirty = true;
        Clock.OnNewTerm();
    }

    /// <summary>Casts this node's only vote of the current term.</summary>
    public void VoteFor(string nodeId)
    {
        Invariant.Check(VotedFor.Length == 0, $"Election Safety: votes for {VotedFor} and {nodeId} in term {Term}.");
        VotedFor = nodeId;
        IsHardStateDirty = true;
    }

    /// <summary>Appends new entries of the current term.</summary>
    /// <param name="config">The configuration, if the first entry is a configuration entry.</param>
    /// <returns>The index of the first entry.</returns>
    public long AppendAsLeader(int count, int bytes, ClusterConfig? config = null)
    {
        Invariant.Check(Leader is not null, $"Election Safety: {Options.NodeId} creates entries but is not leader.");
        var firstIndex = LastIndex + 1;
        Invariant.Check(
            count > 0 && bytes >= 0,
            $"Log Matching: a batch of {count} entries and {bytes} bytes at index {firstIndex}.");
        Invariant.Check(
            config is null || config.Format >= Format,
            $"Format Compatibility: entry {firstIndex} would lower the format from {Format} to {config?.Format}.");
        TermStart[]? terms = Terms.LastTerm == Term ? null : [new TermStart(Term, firstIndex)];
        ConfigEntry[]? configs = config is null || Log.RepeatsLatestConfig(config) ? null : [new(firstIndex, config)];
        IsHardStateDirty |= Log.Append(firstIndex, count, bytes, terms, configs);
        Visibility.Add(firstIndex, count, lagMs: null, lagOffset: 0, Now);
        Roster.Update();
        Invariant.Check(
            Quorum.OwnRole.IsVoting,
            $"Election Safety: entry {firstIndex} leaves the leader of term {Term} a {Quorum.OwnRole}.");
        return firstIndex;
    }

    /// <summary>Appends a configuration entry on the leader's own initiative, and returns its index.</summary>
    public long AppendConfig(ClusterConfig config)
    {
        var index = AppendAsLeader(1, RaftLog.ConfigBytes, config);
        Output.AddLogChange(new LogChange.AppendConfig(index, Term));
        return index;
    }

    /// <summary>Appends the entries of a message, skipping those that the log already has.</summary>
    public void AppendReceived(EntriesMessage message, IReadOnlyList<int>? lagMs)
    {
        Invariant.Check(
            Leader is null && message.FirstIndex <= LastIndex + 1,
            $"Log Matching: received entry {message.FirstIndex} as the leader, or after entry {LastIndex}.");
        var firstIndex = LastIndex + 1;
        Invariant.Check(!IsCandidate, $"Election Safety: the candidate of term {Term} appends entry {firstIndex}.");
        var count = (int)Math.Max(0, message.LastIndex - LastIndex); // A heartbeat can be billions of entries behind.
        if (count > 0)
        {
            Output.AddLogChange(new LogChange.Append(message, firstIndex));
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
    public bool TryTruncate(long lastIndex, string peerId)
    {
        Invariant.Check(Leader is null, $"Log Matching: the leader of term {Term} truncates its own log.");
        Invariant.Check(!IsCandidate, $"Election Safety: the candidate of term {Term} truncates its log.");
        if (lastIndex < CommitIndex)
        {
            ExclusionReason = $"{peerId} lacks committed entries that {Options.NodeId} has, up to index {CommitIndex}, "
                + "because data directories were replaced by stale copies. "
                + $"Stop all nodes and bootstrap a new cluster from the data of {Options.NodeId}.";
            Output.Emit(new RaftEvent.CommittedEntriesMissing(peerId, CommitIndex));
            return false;
        }

        ExclusionReason = null;
        if (lastIndex < LastIndex)
        {
            Log.Truncate(lastIndex);
            Visibility.Truncate(lastIndex);
            IsHardStateDirty = true;
            Output.AddLogChange(new LogChange.Truncate(lastIndex));
            Output.Emit(new RaftEvent.LogTruncated(peerId, lastIndex));
            Roster.Update();
        }

        return true;
    }

    /// <summary>Notes the commit index of another node of this cluster.</summary>
    public void ObservePeerCommit(long index)
    {
        if (LastIndex == 0 && index > 0 && !HasLearnedOfCommit)
        {
            HasLearnedOfCommit = true;
            IsHardStateDirty = true;
        }
    }

    /// <summary>Advances the commit index. A lower index is ignored.</summary>
    public void CommitTo(long index)
    {
        if (index > CommitIndex)
        {
            Invariant.Check(
                Leader is null || index <= PersistedIndex,
                $"Durability: the leader commits {index}, but has persisted only up to {PersistedIndex}.");
            Invariant.Check(
                Leader is not { Lease.IsPreviousLeaseActive: true },
                $"Linearizability: the leader of term {Term} commits {index} during the lease of its predecessor.");

            // Voters are defined by the committed configuration, so its commitment must survive a restart.
            IsHardStateDirty |= Log.ConfigsBetween(CommitIndex + 1, index) is not null;
            Log.CommitTo(index);
            Roster.Update();
        }
    }

    public HardState CreateHardState()
    {
        var clusterTimeMs = Clock.IsSynchronized ? Clock.GetTimeMs(Now) : 0;
        return new HardState(
            Term, VotedFor, ClusterId, BootstrapIndex, CommitIndex, clusterTimeMs, StartupSettings, Format)
        {
            Terms = Terms.Starts,
            Configs = [.. Log.Configs],
            RemovedAt = Roster.RemovedAt,
            IsStartupWriteQuorumChosen = IsStartupWriteQuorumChosen,
            HasLearnedOfCommit = HasLearnedOfCommit,
        };
    }

    /// <summary>Marks this step's changes as persisted and clears its output.</summary>
    public void CompleteStep()
    {
        Log.OnPersisted();
        StoreId = Output.NewStoreId ?? StoreId;
        IsHardStateDirty = false;
        Output.Clear();
    }
}
