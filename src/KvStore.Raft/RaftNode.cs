namespace KvStore.Raft;

/// <summary>
/// One node's Raft protocol as a deterministic state machine. Messages, proposals and clock readings go in, and a
/// <see cref="Raft.Ready"/> comes out that tells the caller, the driver, what to persist and send. The node performs
/// no I/O and sees only the indexes, terms and sizes of entries, never their contents.
/// </summary>
/// <remarks>
/// The driver runs the node in steps, on a single thread, and reads its <see cref="Status"/> between steps:
/// <list type="number">
/// <item>Call <see cref="Tick"/>.</item>
/// <item>Call <see cref="Propose(int, int)"/> for new writes and <see cref="Step"/> for each received message.</item>
/// <item>Call <see cref="Ready"/> and process the result.</item>
/// <item>Call <see cref="Advance"/>.</item>
/// </list>
/// Input between the last two, or a call that would break a guarantee, throws
/// <see cref="InvariantViolationException"/>.
/// Comments in this project cite the numbered rules of docs/replication.md.
/// </remarks>
public sealed class RaftNode
{
    private static readonly MemberChangeRefusal NotLeader =
        new(RefusalKind.NotLeader, "Only the leader changes the membership, and this node is not the leader.");

    // A longer time between two steps is a process pause.
    private static readonly TimeSpan MaxStepInterval = TimeSpan.FromSeconds(2);

    private readonly RaftState _state;
    private readonly Membership _membership;
    private readonly SnapshotTransfer _snapshots;
    private readonly ElectionTimer _timer;
    private readonly Election _election;
    private readonly PreVoting _preVoting;
    private readonly LogFetch _logFetch;
    private readonly MessageDispatcher _dispatcher;
    private bool _hasTicked;
    private bool _isAwaitingAdvance;

    /// <summary>Creates a follower from the persisted state.</summary>
    /// <param name="options">The node's startup options.</param>
    /// <param name="storeId">The ID of the node's store. A wiped store must have a new ID.</param>
    /// <param name="hardState">The last persisted <see cref="Ready.HardState"/>.</param>
    /// <param name="bounds">The extent of the persisted log.</param>
    /// <param name="random">The source of timeout jitter, simulated lags and IDs.</param>
    public RaftNode(RaftOptions options, string storeId, HardState hardState, LogBounds bounds, Random random)
    {
        _state = new RaftState(options, storeId, hardState, bounds, random);
        _state.Roster.Update();
        _membership = new Membership(_state);
        _snapshots = new SnapshotTransfer(_state);
        _timer = new ElectionTimer(_state);
        _election = new Election(_state, _timer, _membership, _snapshots);
        _preVoting = new PreVoting(_state, _timer, _election, _membership, _snapshots);
        _logFetch = new LogFetch(_state, _timer, _election, _snapshots);
        _dispatcher = new MessageDispatcher(_state, _membership, _timer, _preVoting, _election, _snapshots, _logFetch);
        Status = new RaftStatus(_state);
    }

    /// <summary>The node's current state. The same object follows all later changes.</summary>
    public RaftStatus Status { get; }

    /// <summary>What the driver tells its peers' drivers. The node attaches it to its messages unread.</summary>
    public NodeHealth Health { set => _state.Health = value; }

    /// <summary>Whether this node, as the leader, stops correcting the cluster time towards the wall clocks.</summary>
    public bool IsSlewPaused { set => _state.Clock.IsSlewPaused = value; }

    /// <summary>The Unix time minus the cluster time, as the end of this node's log has it (Rule 15).</summary>
    public long UnixOffsetMs { set => _state.Clock.UnixOffsetMs = value; }

    /// <summary>The time that this node shows while its clock is behind it, so that it never goes back.</summary>
    public long HeldTimeMs { set => _state.HeldTimeMs = value; }

    /// <summary>The monotonic time by which the driver must run the next step.</summary>
    public TimeSpan NextTimer
    {
        get
        {
            var roleTimer = _state switch
            {
                { IsHardStateDirty: true } => _state.Now,
                { Leader: { } leader } => leader.NextTimer,
                { IsCandidate: true } => _election.NextTimer,
                _ => _preVoting.NextTimer,
            };
            var latestTick = _state.Now + (1.5 * RaftTimeouts.Heartbeat); // A heartbeat usually comes first.
            return TimeSpans.Min(TimeSpans.Min(roleTimer, _state.Visibility.NextTimer), latestTick);
        }
    }

    /// <summary>Starts a step by setting the current time.</summary>
    /// <param name="now">The monotonic time, measured from any fixed instant.</param>
    /// <param name="wallClockMs">The wall clock in Unix milliseconds, one of many inputs to the cluster time.</param>
    public void Tick(TimeSpan now, long wallClockMs)
    {
        CheckAcceptsInput();
        var elapsed = now - _state.Now;
        _state.WasProcessPaused = _hasTicked && elapsed > MaxStepInterval;
        var isLate = elapsed > 2 * RaftTimeouts.Heartbeat;
        if (_state.WasProcessPaused || (isLate && _state.HasActiveLeader))
        {
            _timer.Postpone(elapsed);
        }

        if (!_hasTicked)
        {
            // Grants are not persisted, and the previous process may have made one just before it exited.
            var longestGrant = LeaderLease.GetGrantDuration(LeaderLease.MaxDuration);
            _state.GrantedLease = new GrantedLease(HolderId: null, now + longestGrant);
        }

        _hasTicked = true;
        _state.Now = now;
        if (_state.WasProcessPaused)
        {
            // The driver may read what has arrived in the meantime only after this step.
            _state.BacklogEndsAt = now + MaxStepInterval;
            _election.OnProcessPause(elapsed);
            _state.Leader?.Transfer.OnProcessPause();
            foreach (var peer in _state.Roster.All)
            {
                peer.LastContactAt += elapsed;
            }
        }

        _state.WallClockMs = wallClockMs;
        _state.Clock.ObserveWallClock(wallClockMs, now);
        _state.Output.UpdateHeartbeatTimes();
    }

    /// <summary>Processes a message from a connected node, which need not be a member.</summary>
    public void Step(string from, Message message)
    {
        CheckAcceptsInput();
        Invariant.Check(_hasTicked, $"Linearizability: a vote before the first {nameof(Tick)} would omit a lease.");
        _dispatcher.Step(from, message);
    }

    /// <summary>Reports that the connection to a peer has opened or closed.</summary>
    /// <param name="peerId">The peer's node ID.</param>
    /// <param name="isConnected">Whether the connection is open.</param>
    /// <param name="format">The newest data format version that the peer can read; null if unchanged.</param>
    /// <param name="url">The address that the peer has announced for itself; null if unchanged.</param>
    /// <param name="zone">The zone that the peer has announced for this connection; null for none.</param>
    /// <remarks>The peer need not be a member as far as this node knows.</remarks>
    public void SetConnected(
        string peerId, bool isConnected, int? format = null, string? url = null, string? zone = null)
    {
        CheckAcceptsInput();
        var peer = _state.Roster.GetOrAdd(peerId);
        peer.IsConnected = isConnected;
        peer.Format = format ?? peer.Format;
        peer.Url = url ?? peer.Url;
        peer.Zone = zone;
        peer.RejectionReason = null;
        peer.Link = new LinkEstimate();
        peer.Snapshot?.IsSuspended = true;
        peer.Snapshot?.HasStalled = false;
        peer.NextNoticeAt = _state.Now;
        if (peer.IsMember)
        {
            _state.Leader?.Tracker.SendProbe(peer);
        }

        _preVoting.OnConnectionChanged(peer);
        _state.Roster.Prune();
    }

    /// <summary>
    /// Adds a node as a learner, which the leader promotes once it has caught up (Rule 22). The entry is appended at
    /// the end of this step, and like any entry can be lost with the leadership. Repeating a request has no effect.
    /// </summary>
    /// <param name="nodeId">The new member's ID.</param>
    /// <param name="url">The address at which the other members reach the node.</param>
    /// <param name="isReadReplica">Whether to add it as a read replica instead, which is not promoted.</param>
    /// <returns>Null if the request is accepted.</returns>
    public MemberChangeRefusal? AddMember(string nodeId, string url, bool isReadReplica = false) =>
        _state.Leader is null ? NotLeader : _state.Leader.MemberChanges.Add(nodeId, url, isReadReplica);

    /// <summary>Starts to make a read replica a voter (Rule 22). It must have caught up.</summary>
    /// <returns>Null if the request is accepted, or the member is a voter or about to become one.</returns>
    public MemberChangeRefusal? PromoteMember(string nodeId) =>
        _state.Leader is null ? NotLeader : _state.Leader.MemberChanges.Promote(nodeId);

    /// <summary>Starts to make a member a read replica (Rule 22). To the quorums, that is a removal.</summary>
    /// <returns>Null if the request is accepted, or the member is a read replica or about to become one.</returns>
    public MemberChangeRefusal? DemoteMember(string nodeId) =>
        _state.Leader is null ? NotLeader : _state.Leader.MemberChanges.Demote(nodeId);

    /// <summary>
    /// Starts to remove a member (Rule 22). The removal is complete when <see cref="RaftStatus.CommittedMembers"/>
    /// lacks the node. A leader that removes itself waits for a transfer once <see cref="RaftStatus.IsLeaving"/>.
    /// </summary>
    /// <returns>Null if the request is accepted.</returns>
    public MemberChangeRefusal? RemoveMember(string nodeId) =>
        _state.Leader is null ? NotLeader : _state.Leader.MemberChanges.Remove(nodeId);

    /// <summary>
    /// Appends entries to the leader's log, after <see cref="RaftStatus.LastIndex"/>. The driver writes their contents
    /// to the store itself, so they do not appear in <see cref="Ready.LogChanges"/>.
    /// </summary>
    /// <param name="count">The number of entries.</param>
    /// <param name="bytes">Their total size in the log.</param>
    public void Propose(int count, int bytes)
    {
        CheckAcceptsInput();
        _state.AppendAsLeader(count, bytes);
    }

    /// <summary>
    /// Appends a configuration entry with new settings to the leader's log. The settings take effect on the leader
    /// when the entry is persisted, and are permanent when it is committed. Settings that a concurrent membership
    /// change has made impossible are adjusted.
    /// </summary>
    /// <returns>The index of the entry.</returns>
    public long Propose(ClusterSettings settings)
    {
        CheckAcceptsInput();
        var config = _state.Log.ConfigAt(_state.LastIndex)! with { Settings = settings };
        return _state.AppendAsLeader(1, RaftLog.ConfigBytes, config.WithFittedSettings());
    }

    /// <summary>Pauses or resumes replication to a follower. A resumed one catches up without simulated lag.</summary>
    public void SetReplicationPaused(string followerId, bool isPaused) =>
        _state.Leader?.SetReplicationPaused(followerId, isPaused);

    /// <summary>
    /// Starts a read-index round: a heartbeat by which the leader confirms that its term is still current (section 6.4
    /// of Ongaro's thesis). Only valid on the leader.
    /// </summary>
    /// <returns>The round number to pass to <see cref="RaftStatus.IsTermConfirmed"/>.</returns>
    public long ReadIndex()
    {
        Invariant.Check(
            _state.Leader is not null, $"Linearizability: cannot confirm term {_state.Term} without leading it.");
        return _state.Leader.ReadIndex();
    }

    /// <summary>Makes a leader send a heartbeat in this step, because reads need its lease to go on.</summary>
    public void RenewLease() => _state.Leader?.RequestHeartbeat();

    /// <summary>Makes a leader hold no entries back from a follower, because reads wait there (Rule 25).</summary>
    public void ExpediteReplication(Progress follower) => follower.ReadAt = _state.Now;

    /// <summary>Tells a follower a commit index that the leader of its current term has reported.</summary>
    public void ObserveLeaderCommit(long index) => _state.Follower?.ObserveLeaderCommit(index);

    /// <summary>
    /// Starts to transfer leadership (Rule 13), unless this node is not the leader or is already transferring it. The
    /// driver decides when and to whom, and proposes nothing meanwhile. An event reports the outcome.
    /// </summary>
    /// <param name="targetId">One of the followers.</param>
    /// <param name="change">The reason, which every node will report for the target's term.</param>
    /// <param name="syncTime">How long an fsync takes on this node. A slow disk gets the transfer more time.</param>
    /// <param name="targetSyncTime">How long an fsync takes on the target.</param>
    public void TransferLeadership(
        string targetId, LeaderChange change, TimeSpan syncTime = default, TimeSpan targetSyncTime = default) =>
        _state.Leader?.Transfer.Start(_state.Leader.FindFollower(targetId)!, change, syncTime, targetSyncTime);

    /// <summary>
    /// Counts a peer as active although it sends no messages, because it is known to be waiting for its disk. If it is
    /// this node's leader, the election timeout starts over, unless this node has given up on it.
    /// </summary>
    public void KeepAlive(Peer peer)
    {
        CheckAcceptsInput();
        peer.LastContactAt = _state.Now;
        if (_state.Follower?.Leader == peer && _state.HasActiveLeader)
        {
            _timer.OnLeaderContact(hasMajority: true);
        }
    }

    /// <summary>Notes the term of a peer's message, without adopting it.</summary>
    public void ObserveTerm(Peer peer, long term) => _state.Follower?.ObserveTerm(peer, term);

    /// <summary>
    /// Restarts the election timeout because bytes have arrived from the leader, such as a part of a large message on a
    /// slow link. They prove only that its process runs, so they count for just a few seconds after its last heartbeat.
    /// </summary>
    /// <param name="receivedAt">The monotonic time of their arrival.</param>
    public void ObserveLeaderTraffic(TimeSpan receivedAt)
    {
        CheckAcceptsInput();
        _timer.OnLeaderTraffic(receivedAt);
    }

    /// <summary>
    /// Makes a follower treat its leader as absent until the next heartbeat, without waiting for the election timeout.
    /// The leader is replaced only if a majority does so. Does nothing unless this node follows an active leader.
    /// </summary>
    public void GiveUpOnLeader(LeaderChange reason)
    {
        CheckAcceptsInput();
        if (_state is { Follower: not null, HasActiveLeader: true })
        {
            _timer.GiveUpOnLeader(reason);
        }
    }

    /// <summary>Forgets the peers' failures to lead, at the operator's request (Rule 13).</summary>
    public void ResetCooldowns()
    {
        foreach (var peer in _state.Roster.All)
        {
            peer.CooldownEndsAt = TimeSpan.MinValue;
        }
    }

    /// <summary>
    /// Makes the followers treat this leader as absent for a few seconds (Rule 4). It leads on if they cannot
    /// elect another. Unlike a transfer, this needs no follower to have the whole log. Does nothing on a follower.
    /// </summary>
    public void InviteElection() => _state.Leader?.InvitesElectionUntil = _state.Now + _state.Timeouts.Inactivity;

    /// <summary>Reports that the process is shutting down. The node neither seeks nor accepts leadership.</summary>
    public void MarkStopping()
    {
        _state.IsStopping = true;
        _state.IsCandidate = false;
        _state.Follower?.RequestResponse();
    }

    /// <summary>Sets whether the leader must hold entries back until this node has applied more (Rule 12).</summary>
    public void SetApplyBehind(bool isBehind)
    {
        if (isBehind != _state.IsApplyBehind)
        {
            _state.IsApplyBehind = isBehind;
            _state.Follower?.RequestResponse();
        }
    }

    /// <summary>
    /// Reports that the store is damaged (Rule 20). The node keeps voting and replicating until
    /// <see cref="RaftStatus.MayRebuild"/>, but sends no snapshots. If it leads, the driver should transfer leadership.
    /// </summary>
    public void MarkDamaged() => _state.IsDamaged = true;

    /// <summary>
    /// Ends this node's part in the protocol, as a crash does, because the driver cannot persist its steps. The node
    /// has no role and no peers from now on. The driver may still read its state, but must not run another step.
    /// </summary>
    public void Halt()
    {
        _state.IsHalted = true;
        _state.IsCandidate = false;
        _state.Leader = null;
        _state.Follower = null;
        foreach (var peer in _state.Roster.All)
        {
            peer.IsConnected = false;
        }
    }

    /// <summary>Reports the state machine's applied index, at which later snapshots are taken.</summary>
    public void AppliedTo(long index)
    {
        Invariant.Check(
            index <= _state.PersistedIndex && index <= _state.VisibleIndex,
            $"Durability: applied {index}, but {_state.PersistedIndex} is persisted, {_state.VisibleIndex} visible.");
        _state.Log.AppliedTo(index);
    }

    /// <summary>
    /// Discards the oldest entries (Rule 12), and reports it in <see cref="Ready.FirstIndex"/>. To amortize the cost,
    /// it does nothing if only a small part of the log could go.
    /// </summary>
    /// <param name="upTo">The highest index that may be discarded. Its application must have been persisted.</param>
    /// <param name="retainedBytes">The minimum size of the remaining log.</param>
    public void CompactLog(long upTo, long retainedBytes) =>
        _state.Output.IsCompacted |= _state.Log.Compact(retainedBytes, upTo);

    /// <summary>
    /// Abandons the outgoing snapshots that a node which is short of space cannot afford, because each keeps old
    /// data on the disk: those that have waited for a minute, and those of read replicas that would need another.
    /// </summary>
    public void AbandonDispensableSnapshots() => _snapshots.AbandonDispensable();

    /// <summary>Runs the timers that are due and collects the output of this step.</summary>
    /// <returns>The work that the driver must do before it calls <see cref="Advance"/>.</returns>
    public Ready Ready()
    {
        CheckAcceptsInput();
        _isAwaitingAdvance = true;
        _membership.MaybeCompleteRebuild();
        if (_election.HasWonAlone)
        {
            _election.BecomeLeader(_preVoting.EstimatePeerClocks());
        }
        else if (_state.Leader is null)
        {
            _election.Tick();
            _preVoting.Tick();
        }

        _state.Leader?.Tick();
        _membership.NotifyNonMembers();
        _logFetch.RespondToRequests();
        _snapshots.CheckTransfers();
        var hasLagElapsed = _state.Visibility.MakeDueEntriesVisible(_state.Output.NewlyVisible, _state.Now);
        _state.Leader?.Sender.BroadcastEntries();
        _state.Follower?.CommitAndRespond(hasLagElapsed);
        CheckRole();
        return _state.Output.CreateReady();
    }

    /// <summary>Ends a step by reporting that the last <see cref="Raft.Ready"/> is processed and persisted.</summary>
    /// <param name="syncTime">The duration of the fsync, which does not count against a transfer or a campaign.</param>
    public void Advance(TimeSpan syncTime)
    {
        Invariant.Check(_isAwaitingAdvance, $"Durability: {nameof(Advance)} does not follow a {nameof(Ready)}.");
        Invariant.Check(!_state.IsHalted, $"Durability: a halted node takes entry {_state.LastIndex} for persisted.");
        _isAwaitingAdvance = false;
        _state.Leader?.Transfer.OnSynced(syncTime);
        _election.OnSynced(syncTime);
        _state.CompleteStep();
        _state.Leader?.MaybeCommit(); // Rule 6: the leader's own copy counts only now that it is persisted.
    }

    private void CheckRole()
    {
        var isLeader = _state.Leader is not null;
        Invariant.Check(
            !isLeader || _state is { Follower: null, IsCandidate: false },
            $"Election Safety: the leader of term {_state.Term} is also a follower or a candidate.");
        Invariant.Check(
            !(isLeader || _state.IsCandidate) || _state.VotedFor == _state.Options.NodeId,
            $"Election Safety: the {Status.Role} of term {_state.Term} has voted for '{_state.VotedFor}'.");
        Invariant.Check(
            !isLeader || _state.VisibleIndex == _state.LastIndex,
            $"Linearizability: the leader shows its log up to {_state.VisibleIndex}, not {_state.LastIndex}.");
    }

    // Advance takes everything in the log for persisted, including what the last Ready did not contain.
    private void CheckAcceptsInput() => Invariant.Check(
        !_isAwaitingAdvance && !_state.IsHalted,
        $"Durability: {_state.Options.NodeId} is halted, or its last {nameof(Ready)} has not been persisted.");
}
