namespace KvStore.Raft;

/// <summary>The state and message handlers of a follower that knows the leader of its current term.</summary>
internal sealed class FollowerState(
    RaftState state, Peer leader, ElectionTimer timer, PreVoting preVoting, SnapshotTransfer snapshots)
{
    // Whether a probe has established that the local log is a prefix of the leader's. Required to append or commit.
    private bool _isProbed;

    private long _pendingProbeNumber; // The probe to respond to at the end of this step; 0 for none.
    private bool _needsResponse;
    private bool _hasGap;
    private long _leaderCommitIndex;
    private long _readIndexRound;
    private long _leaseRequestMs;
    private IReadOnlyList<long> _followerVisibleIndexes = [];

    public Peer Leader => leader;

    /// <summary>The lease that the leader has last asked for, which tells how long its round trips take.</summary>
    public TimeSpan LeaseDuration { get; private set; } = LeaderLease.MaxDuration;

    /// <summary>How long the leader may be silent. Lost packets are resent later on a slower link.</summary>
    public TimeSpan ElectionTimeout => state.Timeouts.Election + LeaseDuration - LeaderLease.MinDuration;

    /// <summary>Whether the leader has entered a later term, so that its traffic is no sign of a leader.</summary>
    public bool HasLeaderSteppedDown { get; private set; }

    public NodeHealth LeaderHealth { get; private set; }

    /// <summary>Whether this node has committed all that the leader has, including an entry of its term.</summary>
    public bool HasCommittedAll =>
        _isProbed && state.CommitIndex >= _leaderCommitIndex && state.CommitPosition.Term == state.Term;

    /// <summary>Counts the followers on which an entry is visible, according to the leader's last message.</summary>
    public int CountAcknowledgements(long index) => _followerVisibleIndexes.Count(upTo => upTo >= index);

    /// <inheritdoc cref="RaftNode.ObserveTerm"/>
    public void ObserveTerm(Peer peer, long term) => HasLeaderSteppedDown |= peer == leader && term > state.Term;

    /// <summary>Asks the leader for a new probe, because the local log or the store ID has changed.</summary>
    /// <remarks>
    /// The request waits for the next response. One of its own would count as contact (Rule 4), although a node that
    /// fetches a log may not hear the leader at all.
    /// </remarks>
    public void RequestProbe() => _isProbed = false;

    /// <summary>Reports this node's state to the leader at the end of this step.</summary>
    public void RequestResponse() => _needsResponse = true;

    /// <inheritdoc cref="RaftNode.ObserveLeaderCommit"/>
    public void ObserveLeaderCommit(long index) => _leaderCommitIndex = Math.Max(_leaderCommitIndex, index);

    /// <summary>Finds the match index with the leader's log and truncates the local log after it (Rule 8).</summary>
    public void HandleProbe(Probe probe)
    {
        Invariant.Check(
            probe.Term == state.Term, $"Log Matching: a probe of term {probe.Term} was let into term {state.Term}.");
        timer.OnLeaderContact(probe.HasMajority);

        // Entries of the current term came from this leader, so a log that ends in this term matches completely.
        // A probe that does not cover those entries is a delayed one, and must not truncate them.
        var log = state.Log;
        var leaderTerms = LogTerms.From(probe.Terms);
        var matchIndex = log.Terms.LastTerm == state.Term
            ? log.LastIndex
            : log.Terms.FindMatchIndex(leaderTerms, log.LastIndex, probe.LastIndex);
        if (matchIndex > log.CommitIndex && log.Terms.LastTerm < state.Term && leaderTerms.TermAt(matchIndex) == 0)
        {
            // The leader overestimated this node's commit index and sent too few terms. The response corrects that.
            _isProbed = false;
            _pendingProbeNumber = probe.Number;
            return;
        }

        if (!state.TryTruncate(matchIndex, leader.Id))
        {
            return;
        }

        _isProbed = true;
        _pendingProbeNumber = probe.Number;
        _hasGap = false;
        _leaderCommitIndex = Math.Max(_leaderCommitIndex, probe.CommitIndex);
    }

    /// <summary>Appends the entries if they continue the local log without a gap (Rule 6).</summary>
    public void HandleAppendEntries(AppendEntries message)
    {
        Invariant.Check(
            message.Term == state.Term,
            $"Log Matching: entries of term {message.Term} were let into term {state.Term}.");
        if (message.LeaseRequestMs > _leaseRequestMs)
        {
            GrantLease(message);
        }

        state.LeaderTimeMs = Math.Max(state.LeaderTimeMs, message.ClusterTimeMs);
        timer.OnLeaderContact(message.HasMajority);

        // Before the probe or just after a process pause, the message may be too old for its time to be trusted.
        if (_isProbed && (state.Now > state.BacklogEndsAt || state.Clock.IsPlausible(message.ClusterTimeMs, state.Now)))
        {
            state.Clock.ObserveLeaderTime(message.ClusterTimeMs, state.Now);
        }

        _leaderCommitIndex = Math.Max(_leaderCommitIndex, message.CommitIndex);
        _readIndexRound = Math.Max(_readIndexRound, message.Round);
        _followerVisibleIndexes = message.VisibleIndexes;
        LeaderHealth = message.Health;
        _needsResponse |= message.Count == 0 || !_isProbed;
        if (!_isProbed || message.FirstIndex > state.LastIndex + 1)
        {
            // Every report of a gap makes the leader retransmit, so report it once, and then only with heartbeats.
            _needsResponse |= !_hasGap;
            _hasGap = _isProbed;
            return;
        }

        _hasGap = false;
        _needsResponse |= message.LastIndex > state.LastIndex;
        state.AppendReceived(message, message.LagMs);
    }

    /// <summary>Handles a snapshot chunk, which the leader sends if it has compacted the next entry needed.</summary>
    public void HandleInstallSnapshot(InstallSnapshot chunk)
    {
        if (!_isProbed || chunk.Index <= state.LastIndex)
        {
            _needsResponse = true;
            return;
        }

        var isInstalled = snapshots.ReceiveChunk(leader, chunk);
        _needsResponse |= isInstalled;
    }

    /// <summary>
    /// Advances the commit index and, if there is anything to report, queues one <see cref="AppendResponse"/> for all
    /// messages of this step.
    /// </summary>
    /// <param name="hasLagElapsed">Whether an entry became visible because its simulated lag has elapsed.</param>
    public void CommitAndRespond(bool hasLagElapsed)
    {
        if (_isProbed)
        {
            // Rule 9: a follower commits only entries that are known to match the leader's log.
            state.CommitTo(Math.Min(_leaderCommitIndex, state.LastIndex));
        }

        if (!_needsResponse && _pendingProbeNumber == 0 && !(hasLagElapsed && _isProbed))
        {
            return;
        }

        // A leader only appends within its term, so the message's term and an index identify exactly one entry.
        var matchIndex = _isProbed ? state.LastIndex : 0;
        var visibleIndex = _isProbed ? state.VisibleIndex : 0;
        var visibleAbove = _isProbed ? GetVisibleAbove() : null;
        state.Output.SendAfterSync(leader, new AppendResponse(matchIndex, visibleIndex, visibleAbove)
        {
            ProbeNumber = _pendingProbeNumber,
            Snapshot = _pendingProbeNumber > 0 ? snapshots.Received : null,
            NeedsProbe = !_isProbed,
            HasGap = _hasGap,
            Round = _readIndexRound,
            WallClockMs = state.WallClockMs,
            HasActiveMajority = state.IsPreferredLeader && preVoting.HasActiveMajority,
            IsDamaged = state.IsDamaged,
            IsStopping = state.IsStopping,
            IsApplyBehind = state.IsApplyBehind,
            LeaseRequestMs = _leaseRequestMs,
            LeaseDurationMs = (int)LeaseDuration.TotalMilliseconds,
            LedUntilMs = state.LedUntilMs,
            Health = state.Health,
        });
        _needsResponse = false;
        _pendingProbeNumber = 0;
    }

    // A grant never shortens an earlier one, on which the leader keeps counting if this one's response is lost.
    // The request proves that the lease of any other node is over, and that this leader's time is the one that counts.
    private void GrantLease(AppendEntries request)
    {
        var earlier = state.GrantedLease;
        var earlierEndTimeMs = _leaseRequestMs > 0 ? earlier.EndTimeMs : 0;
        _leaseRequestMs = request.LeaseRequestMs;
        LeaseDuration = TimeSpan.FromMilliseconds(request.LeaseDurationMs);
        var expiresAt = state.Now + LeaderLease.GetGrantDuration(LeaseDuration);
        if (earlier.ExpiresAt > expiresAt && (earlier.HolderId ?? leader.Id) == leader.Id)
        {
            expiresAt = earlier.ExpiresAt;
        }

        var endTimeMs = Math.Max(earlierEndTimeMs, LeaderLease.GetEndTimeMs(request));
        state.GrantedLease = new GrantedLease(leader.Id, expiresAt, endTimeMs);
        state.LeaderTimeMs = request.ClusterTimeMs;
    }

    // A probe response lists all entries that are visible out of order; other responses list only those of this step.
    private List<long>? GetVisibleAbove()
    {
        var above = state.Visibility.Entries.Above;
        if (_pendingProbeNumber > 0)
        {
            return [.. above];
        }

        return above.Count > 0 ? state.Output.NewlyVisible.FindAll(index => index > state.VisibleIndex) : null;
    }
}
