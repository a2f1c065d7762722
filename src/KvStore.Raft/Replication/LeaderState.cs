namespace KvStore.Raft;

/// <summary>
/// The leader of one term: its heartbeat, and what it concludes from its followers' progress, namely whether it has a
/// quorum, what is committed, and whether its term is confirmed. It owns the classes that do the leader's other work.
/// </summary>
/// <param name="previousLeases">The leases that this node and its voters had granted when they voted.</param>
/// <param name="change">Why this node has campaigned.</param>
internal sealed class LeaderState(
    RaftState state,
    Membership membership,
    SnapshotTransfer snapshots,
    List<GrantedLease> previousLeases,
    LeaderChange change)
{
    private static readonly TimeSpan QuorumLossTimeout = TimeSpan.FromSeconds(1);

    // The leader's periodic checks, each of which comes with a heartbeat. They are frequent at the start of a term,
    // because the previous leader learns the outcome of its last writes from those heartbeats.
    private static readonly TimeSpan CheckInterval = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan InitialCheckInterval = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan InitialPeriod = TimeSpan.FromSeconds(3);

    private readonly RebuildGrants _rebuildGrants = new(state);
    private readonly TimeSpan _electedAt = state.Now;
    private Progress[] _followers = [.. state.Peers.Select(peer => new Progress(peer))];
    private TimeSpan _lastCommitQuorumAt = state.Now;
    private TimeSpan _nextCheckAt = state.Now;
    private TimeSpan _nextHeartbeatAt = state.Now; // Never after the next check.
    private long _lastIndexAtPreviousCheck;

    /// <summary>The progress of each peer, in their order. The array is replaced when the peers change.</summary>
    public Progress[] Followers => _followers;

    /// <summary>Why this node has become the leader.</summary>
    public LeaderChange Change => change;

    /// <summary>The index of this leader's first entry.</summary>
    public long TermStartIndex { get; } = state.LastIndex + 1;

    /// <summary>The latest read-index round, which every <see cref="AppendEntries"/> carries.</summary>
    public long ReadIndexRound { get; private set; }

    public ProgressTracker Tracker => field ??= new(state, this, membership, snapshots);

    public EntrySender Sender => field ??= new(state, this, snapshots);

    public LeadershipTransfer Transfer { get; } = new(state);

    public LeaderLease Lease => field ??= new(state, this, previousLeases);

    public WallClockSurvey WallClocks => field ??= new(state, this);

    public MemberChanges MemberChanges => field ??= new(state, this, _rebuildGrants);

    /// <summary>Whether an entry of this term is committed, and with it all entries of earlier terms.</summary>
    public bool HasCommittedInTerm => state.CommitIndex >= TermStartIndex;

    public bool IsCheckDue => state.Now >= _nextCheckAt;

    /// <summary>When the next heartbeat, held-back message, transfer deadline or lease expiry is due.</summary>
    public TimeSpan NextTimer => TimeSpans.Min(
        TimeSpans.Min(_nextHeartbeatAt, Sender.NextTimer), TimeSpans.Min(Transfer.NextTimer, Lease.NextTimer));

    /// <summary>The end of the latest <see cref="RaftNode.InviteElection"/>.</summary>
    public TimeSpan InvitesElectionUntil { get; set; }

    /// <summary>What the followers are told about <see cref="HasMajority"/>.</summary>
    public bool ClaimsMajority => state.Now >= InvitesElectionUntil && HasMajority;

    /// <summary>Whether the leader and its active followers form an election quorum (Rule 4).</summary>
    public bool HasMajority
    {
        get
        {
            var tally = state.Quorum.StartTally();
            foreach (var follower in _followers)
            {
                // A damaged leader sends no snapshots (Rule 20), so a follower that needs one needs another leader.
                var isStuck = state.IsDamaged && follower.IsProbed && follower.NextIndex < state.FirstIndex;
                if ((follower.IsVoter || !follower.IsProbed) && IsPresumedActive(follower.Peer) && !isStuck)
                {
                    tally.Add(follower.Peer.Role);
                }
            }

            return tally.CanElect;
        }
    }

    /// <summary>Whether enough voters are active to commit an entry (Rule 10).</summary>
    public bool CanCommit
    {
        get
        {
            var tally = state.Quorum.StartTally();
            foreach (var follower in _followers)
            {
                if (follower.IsVoter && state.IsActive(follower.Peer))
                {
                    tally.Add(follower.Peer.Role);
                }
            }

            return tally.CanCommit;
        }
    }

    /// <summary>Whether the commit quorum has been unreachable for longer than a reconnect would take.</summary>
    public bool HasLostQuorum => state.Now - _lastCommitQuorumAt >= QuorumLossTimeout && !CanCommit;

    /// <summary>
    /// Starts the term: sets the cluster time, appends the entry that commits the entries of earlier terms, and probes
    /// all followers (Rule 3).
    /// </summary>
    public void Start(IEnumerable<ClockReading> peerClocks, ElectionTimes times)
    {
        var wasClusterTimeKnown = state.Clock.InitializeAsLeader(peerClocks.Append(state.ClockReading), state.Now);
        if (!wasClusterTimeKnown)
        {
            var unixMs = state.Clock.GetTimeMs(state.Now) + state.Clock.UnixOffsetMs;
            state.Output.Emit(new RaftEvent.ClusterTimeInitialized(DateTimeOffset.FromUnixTimeMilliseconds(unixMs)));
        }

        state.ExclusionReason = null;
        state.Visibility.CancelLags();
        state.Cooldowns.OnLeaderKnown();
        state.Output.Emit(new RaftEvent.BecameLeader(state.Term, change) { Times = times });
        membership.AppendInitialConfig();
        Invariant.Check(
            state.Log.LastPosition == new LogPosition(state.Term, TermStartIndex),
            $"Log Matching: the first entry is {state.Log.LastPosition}, not {state.Term}-{TermStartIndex}.");
        foreach (var follower in _followers)
        {
            Tracker.SendProbe(follower.Peer);
        }
    }

    /// <summary>Returns the progress of one of the peers.</summary>
    public Progress GetProgress(Peer peer)
    {
        var follower = _followers[state.Peers.IndexOf(peer)];
        Invariant.Check(follower.Peer == peer, $"Write Quorum: {peer.Id} has the progress of {follower.Peer.Id}.");
        return follower;
    }

    /// <summary>Returns the progress of a peer; null for any other node.</summary>
    public Progress? FindFollower(string id) =>
        state.Roster.Find(id) is { IsMember: true } peer ? GetProgress(peer) : null;

    /// <summary>Whether a peer is connected, and this leader is too new to be sure of having heard from it.</summary>
    public bool IsInGracePeriod(Peer peer) => peer.IsConnected && state.Now - _electedAt < state.Timeouts.Inactivity;

    /// <summary>Whether a follower has every entry that this leader had at its previous check.</summary>
    public bool IsKeepingUp(Progress follower) => follower.MatchIndex >= _lastIndexAtPreviousCheck;

    /// <summary>Follows a change of the latest or the committed configuration.</summary>
    /// <param name="isChangeCommitted">Whether the next step of a membership change waits for this news.</param>
    public void OnMembersChanged(bool isChangeCommitted)
    {
        var previous = _followers;
        _followers = [.. state.Peers.Select(
            peer => Array.Find(previous, follower => follower.Peer == peer) ?? new Progress(peer))];
        membership.UpdateVoters(_followers);
        foreach (var removed in previous.Except(_followers))
        {
            removed.Peer.Snapshot = null;
        }

        foreach (var added in _followers.Except(previous))
        {
            Tracker.SendProbe(added.Peer);
        }

        if (isChangeCommitted)
        {
            _nextCheckAt = state.Now;
            RequestHeartbeat();
        }
    }

    /// <summary>Makes the next heartbeat due at once.</summary>
    public void RequestHeartbeat() => _nextHeartbeatAt = TimeSpans.Min(_nextHeartbeatAt, state.Now);

    /// <summary>Counts the voting followers on which an entry is persisted and visible.</summary>
    /// <param name="heardAfter">If not null, only those count that have sent a message since this time.</param>
    public int CountAcknowledgements(long index, TimeSpan? heardAfter = null)
    {
        var count = 0;
        foreach (var follower in _followers)
        {
            if (heardAfter is null || follower.Peer.LastContactAt > heardAfter)
            {
                count += follower.Peer.Role.IsVoting && follower.Visible.Contains(index) ? 1 : 0;
            }
        }

        return count;
    }

    /// <inheritdoc cref="RaftNode.ReadIndex"/>
    public long ReadIndex()
    {
        ReadIndexRound++;
        foreach (var follower in _followers)
        {
            Sender.SendHeartbeat(follower);
        }

        return ReadIndexRound;
    }

    /// <inheritdoc cref="RaftStatus.IsTermConfirmed"/>
    public bool IsTermConfirmed(long round) =>
        round <= state.Quorum.GetCommitQuorumValue(_followers, static follower => follower.LastResponse?.Round ?? 0);

    /// <inheritdoc cref="RaftNode.SetReplicationPaused"/>
    public void SetReplicationPaused(string followerId, bool isPaused)
    {
        if (FindFollower(followerId) is { } follower)
        {
            follower.IsPaused = isPaused;
            follower.CatchUpIndex = state.LastIndex;
        }
    }

    /// <summary>
    /// Commits the highest entry of the current term that the leader and a commit quorum of voters have persisted
    /// (Rule 9). An entry of an earlier term is never committed by counting replicas, because a later leader could
    /// still overwrite it (figure 8 of the Raft paper).
    /// </summary>
    public void MaybeCommit()
    {
        Invariant.Check(
            state.Leader == this, $"Leader Completeness: a deposed leader counts replicas in term {state.Term}.");
        if (Lease.IsPreviousLeaseActive)
        {
            return; // Rule 17: the previous leader's reads would miss the entry.
        }

        if (state.CommitIndex >= state.PersistedIndex)
        {
            return;
        }

        var quorumIndex = state.Quorum.GetCommitQuorumValue(_followers, static follower => follower.MatchIndex);
        var index = Math.Min(state.PersistedIndex, quorumIndex);
        if (index > state.CommitIndex && state.Terms.TermAt(index) == state.Term)
        {
            state.CommitTo(index);
            membership.OnCommitted();
            Sender.OnCommitted();
        }
    }

    /// <summary>Runs the periodic checks and the heartbeat if they are due, and drives a leadership transfer.</summary>
    public void Tick()
    {
        Lease.Tick();
        if (CanCommit)
        {
            _lastCommitQuorumAt = state.Now;
        }

        var isCheckDue = IsCheckDue;
        MemberChanges.Tick(isCheckDue);
        if (isCheckDue)
        {
            var isNewTerm = state.Now - _electedAt < InitialPeriod;
            _nextCheckAt = state.Now + (isNewTerm ? InitialCheckInterval : CheckInterval);
            membership.UpgradeFormat();
            if (HasCommittedInTerm)
            {
                _rebuildGrants.Send(_followers); // Only now is the leader certain to know the current voters.
            }

            _lastIndexAtPreviousCheck = state.LastIndex;
        }

        if (state.Now >= _nextHeartbeatAt)
        {
            _nextHeartbeatAt = TimeSpans.Min(state.Now + RaftTimeouts.Heartbeat, _nextCheckAt);
            WallClocks.Run();
            BroadcastHeartbeat();
            Transfer.OnHeartbeat();
        }

        Transfer.Tick();
    }

    private void BroadcastHeartbeat()
    {
        foreach (var follower in _followers)
        {
            if (follower.IsProbed)
            {
                Sender.SendHeartbeat(follower);
            }
            else if (state.Now - follower.ProbeSentAt >= RaftState.ResponseTimeout)
            {
                Tracker.SendProbe(follower.Peer); // The probe or its response was lost.
            }
        }
    }

    // Not every node has responded to a new leader yet. Without this grace period the leader could report that it
    // lacks a majority, and its followers would immediately start another election.
    private bool IsPresumedActive(Peer peer) => state.IsActive(peer) || IsInGracePeriod(peer);
}
