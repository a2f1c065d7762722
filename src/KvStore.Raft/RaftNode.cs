namespace KvStore.Raft;

/// <summary>
/// One node's Raft protocol as a deterministic state machine. Messages, proposals and clock readings go in, and a
/// <see cref="Raft.Ready"/> comes out that tells the caller, the driver, what to persist and send. The node performs
/// no I/O and sees only the indexes, terms and sizes of entries, never their contents.
/// </summary>
/// <remarks>
/// The driver runs the node in steps, on a single thread, and reads its properties between steps:
/// <list type="number">
/// <item>Call <see cref="Tick"/>.</item>
/// <item>Call <see cref="Propose(int, int)"/> for new writes and <see cref="Step"/> for each received message.</item>
/// <item>Call <see cref="Ready"/> and process the result.</item>
/// <item>Call <see cref="Advance"/>.</item>
/// </list>
/// Comments in this project cite the numbered rules of docs/replication.md.
/// </remarks>
public sealed class RaftNode : RaftState
{
    private static readonly TimeSpan MaxTickInterval = TimeSpan.FromSeconds(1);

    private static readonly MemberChangeRefusal NotLeader =
        new(RefusalKind.NotLeader, "Only the leader changes the membership, and this node is not the leader.");

    private readonly Membership _membership;
    private readonly SnapshotTransfer _snapshots;
    private readonly Election _election;
    private readonly LogFetch _logFetch;
    private bool _isCompacted; // In this step.
    private bool _hasTicked;

    /// <summary>Creates a follower from the persisted state.</summary>
    /// <param name="options">The node's startup options.</param>
    /// <param name="storeId">The ID of the node's store. A wiped store must have a new ID.</param>
    /// <param name="hardState">The last persisted <see cref="Ready.HardState"/>.</param>
    /// <param name="bounds">The extent of the persisted log.</param>
    /// <param name="random">The source of timeout jitter, simulated lags and IDs.</param>
    public RaftNode(RaftOptions options, string storeId, HardState hardState, LogBounds bounds, Random random)
        : base(options, storeId, hardState, bounds, random)
    {
        _membership = new Membership(this);
        _snapshots = new SnapshotTransfer(this);
        _election = new Election(this, _membership, _snapshots);
        _logFetch = new LogFetch(this, _election, _snapshots);
        Roster.Update();
    }

    /// <summary>The monotonic time by which the driver must run the next step.</summary>
    public TimeSpan NextTimer
    {
        get
        {
            var roleTimer = IsHardStateDirty ? Now : Leader?.NextTimer ?? _election.NextTimer;
            return TimeSpans.Min(TimeSpans.Min(roleTimer, Visibility.NextTimer), Now + MaxTickInterval);
        }
    }

    /// <summary>Starts a step by setting the current time.</summary>
    /// <param name="now">The monotonic time, measured from any fixed instant.</param>
    /// <param name="wallClockMs">The wall clock in Unix milliseconds, one of many inputs to the cluster time.</param>
    public void Tick(TimeSpan now, long wallClockMs)
    {
        var elapsed = now - Now;
        WasProcessPaused = _hasTicked && elapsed > 2 * MaxTickInterval;
        if (!_hasTicked)
        {
            // Grants are not persisted, and the previous process may have made one just before it exited.
            GrantedLease = new GrantedLease(HolderId: null, now + LeaderLease.GrantDuration);
        }

        _hasTicked = true;
        if (WasProcessPaused)
        {
            _election.OnProcessPause(elapsed);
            Leader?.Transfer.OnProcessPause();
        }

        Now = now;
        WallClockMs = wallClockMs;
        Clock.ObserveWallClock(wallClockMs, now);
    }

    /// <summary>Reports that the connection to a peer has opened or closed.</summary>
    /// <param name="format">The newest data format version that the peer can read; null if unchanged.</param>
    /// <param name="url">The address that the peer has announced for itself; null if unchanged.</param>
    /// <remarks>The peer need not be a member as far as this node knows.</remarks>
    public void SetConnected(string peerId, bool isConnected, int? format = null, string? url = null)
    {
        var peer = Roster.GetOrAdd(peerId);
        peer.IsConnected = isConnected;
        peer.Format = format ?? peer.Format;
        peer.Url = url ?? peer.Url;
        peer.RejectionReason = null;
        peer.SnapshotIndex = 0;
        peer.NextNoticeAt = Now;
        if (peer.IsMember)
        {
            Leader?.SendProbe(peer);
        }

        _election.OnConnectionChanged(peer);
        Roster.Prune();
    }

    /// <summary>
    /// Adds a node as a learner, which the leader promotes once it has caught up (Rule 22). The entry is appended at
    /// the end of this step, and like any entry can be lost with the leadership. Repeating a request has no effect.
    /// </summary>
    /// <param name="url">The address at which the other members reach the node.</param>
    /// <returns>Null if the request is accepted.</returns>
    public MemberChangeRefusal? AddMember(string nodeId, string url) =>
        Leader is null ? NotLeader : Leader.MemberChanges.Add(nodeId, url);

    /// <summary>
    /// Starts to remove a member (Rule 22). The removal is complete when <see cref="RaftState.CommittedMembers"/> lacks
    /// the node. A leader that removes itself transfers leadership, and then learns that it is removed.
    /// </summary>
    /// <returns>Null if the request is accepted.</returns>
    public MemberChangeRefusal? RemoveMember(string nodeId) =>
        Leader is null ? NotLeader : Leader.MemberChanges.Remove(nodeId);

    /// <summary>
    /// Appends entries to the leader's log, after <see cref="RaftState.LastIndex"/>. The driver writes their contents
    /// to the store itself, so they do not appear in <see cref="Ready.LogChanges"/>.
    /// </summary>
    /// <param name="count">The number of entries.</param>
    /// <param name="bytes">Their total size in the log.</param>
    public void Propose(int count, int bytes)
    {
        Invariant.Check(Leader is not null, $"Election Safety: {Options.NodeId} proposed entries but is not leader.");
        AppendAsLeader(count, bytes);
    }

    /// <summary>
    /// Appends a configuration entry with new settings to the leader's log. The settings take effect on the leader
    /// when the entry is persisted, and are permanent when it is committed. Settings that a concurrent membership
    /// change has made impossible are adjusted.
    /// </summary>
    /// <returns>The index of the entry.</returns>
    public long Propose(ClusterSettings settings)
    {
        var config = Log.ConfigAt(LastIndex)! with { Settings = settings };
        return AppendAsLeader(1, RaftLog.ConfigBytes, config.WithFittedSettings());
    }

    /// <summary>Pauses or resumes replication to a follower. A resumed one catches up without simulated lag.</summary>
    public void SetReplicationPaused(string followerId, bool isPaused) =>
        Leader?.SetReplicationPaused(followerId, isPaused);

    /// <summary>
    /// Starts a read-index round: a heartbeat by which the leader confirms that its term is still current (section 6.4
    /// of Ongaro's thesis). Only valid on the leader.
    /// </summary>
    /// <returns>The round number to pass to <see cref="IsTermConfirmed"/>.</returns>
    public long ReadIndex() => Leader!.ReadIndex();

    /// <summary>
    /// Whether a commit quorum has responded to a read-index round. Every election quorum overlaps that quorum, so no
    /// later term had a leader when the round started.
    /// </summary>
    public bool IsTermConfirmed(long round) => Leader?.IsTermConfirmed(round) ?? false;

    /// <summary>
    /// Starts to transfer leadership (Rule 13), unless this node is not the leader or is already transferring it. The
    /// driver decides when and to whom, and proposes nothing meanwhile. An event reports the outcome.
    /// </summary>
    /// <param name="targetId">One of the followers.</param>
    /// <param name="catchUpTimeout">How long the target may take to get the whole log.</param>
    public void TransferLeadership(string targetId, TimeSpan catchUpTimeout) =>
        Leader?.Transfer.Start(Leader.FindFollower(targetId)!, catchUpTimeout);

    /// <summary>Reports that the process is shutting down. The node neither seeks nor accepts leadership.</summary>
    public void MarkStopping()
    {
        IsStopping = true;
        IsCandidate = false;
        Follower?.RequestResponse();
    }

    /// <summary>
    /// Reports that the store is damaged (Rule 20). The node keeps voting and replicating until
    /// <see cref="RaftState.MayRebuild"/>, but hands leadership to a healthy node and sends no snapshots.
    /// </summary>
    public void MarkDamaged() => IsDamaged = true;

    /// <summary>
    /// Ends this node's part in the protocol, as a crash does, because the driver cannot persist its steps. The node
    /// has no role and no peers from now on. The driver may still read its state, but must not run another step.
    /// </summary>
    public void Halt()
    {
        IsHalted = true;
        IsCandidate = false;
        Leader = null;
        Follower = null;
        foreach (var peer in Roster.All)
        {
            peer.IsConnected = false;
        }
    }

    /// <summary>Reports the state machine's applied index, at which later snapshots are taken.</summary>
    public void AppliedTo(long index) => Log.AppliedIndex = index;

    /// <summary>
    /// Discards the oldest entries (Rule 12), and reports it in <see cref="Ready.FirstIndex"/>. To amortize the cost,
    /// it does nothing if only a small part of the log could go.
    /// </summary>
    /// <param name="upTo">The highest index that may be discarded. Its application must have been persisted.</param>
    /// <param name="retainedBytes">The minimum size of the remaining log.</param>
    public void CompactLog(long upTo, long retainedBytes) => _isCompacted |= Log.Compact(retainedBytes, upTo);

    /// <summary>Processes a message from a connected node, which need not be a member.</summary>
    public void Step(string from, Message message)
    {
        if (Roster.Find(from) is not { } peer || peer.Format < Format)
        {
            return; // Rule 16: a peer that cannot read the cluster's format is ignored.
        }

        // Rule 4: a peer that does not receive the leader's messages sends these, and is of no use to the leader.
        if (Leader is null || message is not (PreVote or FetchRequest))
        {
            peer.LastContactAt = Now;
        }

        peer.StoreId = message.StoreId;
        peer.CommitIndex = message.CommitIndex;
        if (_membership.Admit(peer, message) && (IsExemptFromTermCheck(message) || CheckTerm(peer, message)))
        {
            Dispatch(peer, message);
        }
    }

    /// <summary>Runs the timers that are due and collects the output of this step.</summary>
    /// <returns>The work that the driver must do before it calls <see cref="Advance"/>.</returns>
    public Ready Ready()
    {
        _membership.MaybeCompleteRebuild();
        if (_election.HasWonAlone)
        {
            BecomeLeader();
        }
        else if (Leader is null)
        {
            _election.Tick();
        }

        Leader?.Tick();
        _membership.NotifyNonMembers();
        _logFetch.RespondToRequests();
        _snapshots.AbortStalledTransfers();
        var hasLagElapsed = Visibility.MakeDueEntriesVisible(NewlyVisible, Now);
        Leader?.BroadcastEntries();
        Follower?.CommitAndRespond(hasLagElapsed);
        return CreateReady(_isCompacted ? FirstIndex : null);
    }

    /// <summary>Ends a step by reporting that the last <see cref="Raft.Ready"/> is processed and persisted.</summary>
    /// <param name="syncTime">The duration of the fsync, which does not count against a leadership transfer.</param>
    public void Advance(TimeSpan syncTime)
    {
        Leader?.Transfer.OnSynced(syncTime);
        _isCompacted = false;
        CompleteStep();
        Leader?.MaybeCommit(); // Rule 6: the leader's own copy counts only now that it is persisted.
    }

    // Pre-vote and log fetch work across terms, so that a node that cannot be elected never deposes a leader.
    private static bool IsExemptFromTermCheck(Message message) => message
        is PreVote or PreVoteResponse or FetchRequest or FetchResponse or SnapshotResponse or NotMember
        or InstallSnapshot { RequesterPosition: not null };

    // Rule 1: adopts a higher term and rejects a lower one. Returns whether the message belongs to the current term.
    private bool CheckTerm(Peer peer, Message message)
    {
        if (message.Term > Term)
        {
            _election.BecomeFollower(message.Term);
        }
        else if (message.Term < Term)
        {
            SendAfterSync(peer, new Rejected($"The current term is {Term}."));
        }

        return message.Term == Term;
    }

    private void Dispatch(Peer peer, Message message)
    {
        switch (message)
        {
            case EntriesMessage { Count: > 0 } or InstallSnapshot when StoreState == StoreState.Placeholder:
                break;
            case RebuildGrant grant:
                MayRebuild |= IsDamaged && Options.CanRebuild && grant.DamagedStoreId == StoreId;
                break;
            case NotMember notice when IsCurrentLeader(peer) || !HasActiveLeader:
                OnNotMember(notice);
                break;
            case PreVote request:
                _election.HandlePreVote(peer, request);
                break;
            case PreVoteResponse response:
                _election.HandlePreVoteResponse(peer, response);
                break;
            case RequestVote request:
                _election.HandleRequestVote(peer, request);
                break;
            case VoteResponse response:
                if (_election.HandleVoteResponse(peer, response))
                {
                    BecomeLeader();
                }

                break;
            case TimeoutNow when IsCurrentLeader(peer) && CanCampaign:
                _election.Campaign();
                break;
            case Probe probe:
                Follow(peer).HandleProbe(probe);
                break;
            case AppendEntries entries:
                Follow(peer).HandleAppendEntries(entries);
                break;
            case AppendResponse response:
                Leader?.HandleAppendResponse(peer, response);
                break;
            case FetchRequest request:
                _logFetch.HandleFetchRequest(peer, request);
                break;
            case FetchResponse response:
                _logFetch.HandleFetchResponse(peer, response);
                break;
            case InstallSnapshot { RequesterPosition: not null } chunk:
                _logFetch.HandleInstallSnapshot(peer, chunk);
                break;
            case InstallSnapshot chunk:
                Follow(peer).HandleInstallSnapshot(chunk);
                break;
            case SnapshotResponse response:
                _snapshots.HandleSnapshotResponse(peer, response);
                break;
            case Rejected { IsStaleStore: true } rejected
                when IsCurrentLeader(peer) && rejected.StaleStoreId == StoreId:
                _membership.OnStaleStore();
                break;
        }
    }

    private bool IsCurrentLeader(Peer peer) => Follower?.Leader == peer;

    // A leader that was cut off while it was removed learns of its successor's term only here.
    private void OnNotMember(NotMember notice)
    {
        if (Leader is not null && notice.Term <= Term)
        {
            return; // The sender lags behind.
        }

        if (Leader is not null)
        {
            _election.BecomeFollower(notice.Term);
        }

        Roster.OnNotMember(notice.Position);
        IsCandidate &= !IsRemoved;
    }

    private void BecomeLeader()
    {
        IsCandidate = false;
        Leader = new LeaderState(this, _membership, _snapshots, [.. _election.PreviousLeases]);
        Leader.Start(_election.EstimatePeerClocks());
    }

    // Returns the follower state, creating it on the first message from the current term's leader.
    private FollowerState Follow(Peer leader)
    {
        Invariant.Check(
            Leader is null && (Follower is null || IsCurrentLeader(leader)),
            $"Election Safety: both {LeaderId} and {leader.Id} are leader of term {Term}.");
        if (Follower is null)
        {
            Follower = new FollowerState(this, leader, _election, _snapshots);
            Emit(new RaftEvent.LeaderDiscovered(leader.Id, Term));
        }

        return Follower;
    }
}
