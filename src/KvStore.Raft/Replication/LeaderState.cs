namespace KvStore.Raft;

/// <summary>
/// The state and message handlers of the leader for one term. The leader probes its followers, replicates the log to
/// them, and advances the commit index.
/// </summary>
/// <param name="previousLeases">The leases that this node and its voters had granted when they voted.</param>
internal sealed class LeaderState(
    RaftState state, Membership membership, SnapshotTransfer snapshots, List<GrantedLease> previousLeases)
{
    /// <summary>
    /// The longest time that entries are held back for a follower with many entries in flight. A lower value reduces
    /// the latency of writes that wait for a distant follower.
    /// </summary>
    internal static readonly TimeSpan BatchingInterval = TimeSpan.FromMilliseconds(5);

    /// <summary>
    /// The time between messages to a spare follower, which no quorum currently needs. A higher value costs less CPU
    /// and makes local reads on that follower more stale.
    /// </summary>
    internal static readonly TimeSpan SpareFollowerInterval = TimeSpan.FromMilliseconds(10);

    // With this many entries in flight to a follower, further entries are batched: one large message costs the
    // follower one fsync, whereas several small ones cost one each. A higher value results in smaller messages.
    private const int BatchingThreshold = 8;

    private static readonly TimeSpan QuorumLossTimeout = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan HeartbeatInterval = TimeSpan.FromSeconds(1);

    // A term starts with frequent heartbeats, from which the previous leader learns the outcome of its last writes.
    private static readonly TimeSpan InitialHeartbeatInterval = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan InitialHeartbeatPeriod = TimeSpan.FromSeconds(3);

    private readonly RebuildGrants _rebuildGrants = new(state);
    private readonly long _termStartIndex = state.LastIndex + 1;
    private readonly TimeSpan _electedAt = state.Now;
    private Progress[] _followers = [.. state.Peers.Select(peer => new Progress(peer))];
    private TimeSpan _lastCommitQuorumAt = state.Now;
    private TimeSpan _nextHeartbeatAt = state.Now;
    private TimeSpan _nextBatchAt = TimeSpan.MaxValue;
    private long _lastIndexAtPreviousHeartbeat;
    private long _lastProbeNumber;
    private long _readIndexRound;

    /// <summary>The progress of each peer, in their order. The array is replaced when the peers change.</summary>
    public Progress[] Followers => _followers;

    public LeadershipTransfer Transfer { get; } = new(state);

    public LeaderLease Lease => field ??= new(state, this, previousLeases);

    public MemberChanges MemberChanges => field ??= new(state, this, _rebuildGrants);

    /// <summary>Whether an entry of this term is committed, and with it all entries of earlier terms.</summary>
    public bool HasCommittedInTerm => state.CommitIndex >= _termStartIndex;

    public bool IsHeartbeatDue => state.Now >= _nextHeartbeatAt;

    /// <summary>When the next heartbeat, batch of entries, transfer deadline or lease expiry is due.</summary>
    public TimeSpan NextTimer => TimeSpans.Min(
        TimeSpans.Min(_nextHeartbeatAt, _nextBatchAt), TimeSpans.Min(Transfer.NextTimer, Lease.NextTimer));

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
    public void Start(IEnumerable<ClockReading> peerClocks)
    {
        var wasClusterTimeKnown = state.Clock.InitializeAsLeader(peerClocks.Append(state.ClockReading), state.Now);
        if (!wasClusterTimeKnown)
        {
            var time = DateTimeOffset.FromUnixTimeMilliseconds(state.Clock.GetTimeMs(state.Now));
            state.Output.Emit(new RaftEvent.ClusterTimeInitialized(time));
        }

        state.ExclusionReason = null;
        state.Visibility.CancelLags();
        state.Output.Emit(new RaftEvent.BecameLeader(state.Term));
        membership.AppendInitialConfig();
        foreach (var follower in _followers)
        {
            SendProbe(follower.Peer);
        }
    }

    /// <summary>Returns the progress of a peer; null for any other node.</summary>
    public Progress? FindFollower(string id) =>
        state.Roster.Find(id) is { IsMember: true } peer ? GetProgress(peer) : null;

    /// <summary>Whether a follower has every entry that this leader had at its previous heartbeat.</summary>
    public bool IsKeepingUp(Progress follower) => follower.MatchIndex >= _lastIndexAtPreviousHeartbeat;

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
            removed.Peer.SnapshotIndex = 0;
        }

        foreach (var added in _followers.Except(previous))
        {
            SendProbe(added.Peer);
        }

        _nextHeartbeatAt = isChangeCommitted ? state.Now : _nextHeartbeatAt;
    }

    /// <summary>Counts the followers on which an entry is persisted and visible. New members do not count.</summary>
    public int CountAcknowledgements(long index)
    {
        var count = 0;
        foreach (var follower in _followers)
        {
            count += follower.Peer.Role != MemberRole.Learner && follower.Visible.Contains(index) ? 1 : 0;
        }

        return count;
    }

    /// <inheritdoc cref="RaftNode.ReadIndex"/>
    public long ReadIndex()
    {
        _readIndexRound++;
        foreach (var follower in _followers)
        {
            SendHeartbeat(follower);
        }

        return _readIndexRound;
    }

    /// <inheritdoc cref="RaftStatus.IsTermConfirmed"/>
    public bool IsTermConfirmed(long round) =>
        round <= state.Quorum.GetCommitQuorumValue(_followers, static follower => follower.LastResponse?.Round ?? 0);

    /// <summary>Sends a follower the commit index and the other followers' progress, if it is probed.</summary>
    public void SendHeartbeat(Progress follower)
    {
        if (follower.IsProbed)
        {
            state.Output.Send(follower.Peer, CreateAppendEntries(follower.NextIndex, count: 0, lagMs: null));
        }
    }

    /// <inheritdoc cref="RaftNode.SetReplicationPaused"/>
    public void SetReplicationPaused(string followerId, bool isPaused)
    {
        if (FindFollower(followerId) is { } follower)
        {
            follower.IsPaused = isPaused;
            follower.CatchUpIndex = state.LastIndex;
        }
    }

    /// <summary>Suspends replication to a follower until it has reported its match index (Rule 8).</summary>
    public void SendProbe(Peer peer)
    {
        var follower = GetProgress(peer);
        follower.IsProbed = false;
        peer.SnapshotIndex = 0;
        if (!peer.IsConnected)
        {
            return;
        }

        _lastProbeNumber++;
        follower.PendingProbeNumber = _lastProbeNumber;
        follower.ProbeSentAt = state.Now;

        // Committed entries are identical on all nodes, so earlier terms need no comparison.
        var terms = state.Terms.StartsSince(peer.CommitIndex);
        var config = state.Log.ConfigAt(state.CommitIndex);
        state.Output.Send(peer, new Probe(terms, state.LastIndex, _lastProbeNumber, HasMajority, config));
    }

    /// <summary>Updates a follower's progress, and with it the commit index.</summary>
    public void HandleAppendResponse(Peer peer, AppendResponse response)
    {
        var follower = GetProgress(peer);
        follower.HasResponded = true;
        if (response.ProbeNumber > 0 && !follower.IsProbed && response.ProbeNumber == follower.PendingProbeNumber)
        {
            if (response.NeedsProbe)
            {
                // The follower's log has changed since it handled the probe, or the probe had too few terms.
                SendProbe(peer);
                return;
            }

            CompleteProbe(follower, response);
        }

        if (!follower.IsProbed)
        {
            return;
        }

        if (response.NeedsProbe || response.StoreId != follower.StoreId)
        {
            SendProbe(peer);
            return;
        }

        follower.LastResponse = response;
        follower.WallClockOffsetMs = response.WallClockMs - (long)state.Now.TotalMilliseconds;
        AdvanceMatchIndex(follower, response.MatchIndex);
        AdvanceVisible(follower, response);
        if (response.HasGap && peer.SnapshotIndex == 0)
        {
            follower.Rewind();
        }
    }

    /// <summary>Sends new entries to the followers, in parallel with the leader's own fsync (Rule 6).</summary>
    public void BroadcastEntries()
    {
        _nextBatchAt = TimeSpan.MaxValue;
        for (var i = 0; i < _followers.Length; i++)
        {
            var follower = _followers[i];
            while (CanSendEntries(follower))
            {
                if (follower.NextIndex < state.FirstIndex || IsSnapshotFaster(follower))
                {
                    snapshots.StartSending(follower.Peer);
                    break;
                }

                // Waiting is pointless if the unsent entries already fill a message.
                var sendAt = follower.EntriesSentAt + GetSendInterval(i);
                if (state.Now < sendAt && LastIndexOfNextMessage(follower) == state.LastIndex)
                {
                    _nextBatchAt = TimeSpans.Min(_nextBatchAt, sendAt);
                    break;
                }

                SendNextEntries(follower);
            }
        }
    }

    /// <summary>
    /// Commits the highest entry of the current term that the leader and a commit quorum of voters have persisted
    /// (Rule 9). An entry of an earlier term is never committed by counting replicas, because a later leader could
    /// still overwrite it (figure 8 of the Raft paper).
    /// </summary>
    public void MaybeCommit()
    {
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
        }
    }

    /// <summary>Runs the heartbeat and its periodic checks if they are due, and drives a leadership transfer.</summary>
    public void Tick()
    {
        Lease.Tick();
        if (CanCommit)
        {
            _lastCommitQuorumAt = state.Now;
        }

        var isHeartbeatDue = IsHeartbeatDue;
        MemberChanges.Tick(isHeartbeatDue);
        if (isHeartbeatDue)
        {
            var isNewTerm = state.Now - _electedAt < InitialHeartbeatPeriod;
            _nextHeartbeatAt = state.Now + (isNewTerm ? InitialHeartbeatInterval : HeartbeatInterval);
            state.Clock.SlewTowards(EstimateWallClocks(), state.Now);
            membership.UpgradeFormat();
            if (HasCommittedInTerm)
            {
                _rebuildGrants.Send(_followers); // Only now is the leader certain to know the current voters.
            }

            _lastIndexAtPreviousHeartbeat = state.LastIndex;
            BroadcastHeartbeat();
        }

        Transfer.Tick();
    }

    private IEnumerable<long> EstimateWallClocks() => _followers
        .Where(follower => state.IsActive(follower.Peer))
        .Select(follower => follower.WallClockOffsetMs + (long)state.Now.TotalMilliseconds)
        .OfType<long>()
        .Append(state.WallClockMs);

    private void BroadcastHeartbeat()
    {
        foreach (var follower in _followers)
        {
            if (follower.IsProbed)
            {
                SendHeartbeat(follower);
            }
            else if (state.Now - follower.ProbeSentAt >= RaftState.ResponseTimeout)
            {
                SendProbe(follower.Peer); // The probe or its response was lost.
            }
        }
    }

    // Not every node has responded to a new leader yet. Without this grace period the leader could report that it
    // lacks a majority, and its followers would immediately start another election.
    private bool IsPresumedActive(Peer peer) =>
        state.IsActive(peer) || (peer.IsConnected && state.Now - _electedAt < RaftState.ResponseTimeout);

    private Progress GetProgress(Peer peer) => _followers[state.Peers.IndexOf(peer)];

    private AppendEntries CreateAppendEntries(long firstIndex, int count, IReadOnlyList<int>? lagMs)
    {
        var lastIndex = firstIndex + count - 1;
        var terms = state.Terms.StartsBetween(firstIndex, lastIndex);
        var configs = state.Log.ConfigsBetween(firstIndex, lastIndex);
        return new AppendEntries(firstIndex, count, terms, configs, lagMs)
        {
            Round = _readIndexRound,
            HasMajority = HasMajority,
            ClusterTimeMs = state.Clock.GetTimeMs(state.Now),
            VisibleIndexes = Array.ConvertAll(
                _followers, static follower => follower.Peer.Role == MemberRole.Learner ? 0 : follower.Visible.UpTo),
            LeaseRequestMs = Lease.RequestMs,
            Health = state.Health,
        };
    }

    private void CompleteProbe(Progress follower, AppendResponse response)
    {
        // A delayed duplicate of this response would report an outdated match index and look like a stale store.
        follower.PendingProbeNumber = 0;
        if (response.StoreId != follower.StoreId)
        {
            // Progress recorded for the follower's previous store does not apply to the new one.
            follower.StoreId = response.StoreId;
            follower.MatchIndex = 0;
            follower.Visible.Reset(0);
        }

        follower.IsStaleStore = response.MatchIndex < follower.MatchIndex;
        if (follower.IsStaleStore)
        {
            membership.UpdateVoters(_followers);
            var rejection = new Rejected("The store is a stale copy.", IsStaleStore: true, follower.StoreId);
            state.Output.Send(follower.Peer, rejection);
            return;
        }

        follower.IsProbed = true;
        follower.NextIndex = response.MatchIndex + 1;
        follower.CatchUpIndex = state.LastIndex;
        membership.UpdateVoters(_followers);
    }

    // Returns the minimum time between two messages with entries to a follower.
    private TimeSpan GetSendInterval(int followerNumber)
    {
        if (IsSpare(followerNumber))
        {
            return SpareFollowerInterval;
        }

        var follower = _followers[followerNumber];
        var entriesInFlight = follower.NextIndex - 1 - follower.MatchIndex;
        return entriesInFlight < BatchingThreshold ? TimeSpan.Zero : BatchingInterval;
    }

    // A follower is spare if enough others for both the write and the commit quorum are ahead of it. It takes over
    // when one of those falls behind. With simulated lag none is spare, because any follower may acknowledge first.
    private bool IsSpare(int followerNumber)
    {
        var matchIndex = _followers[followerNumber].MatchIndex;
        var aheadCount = 0;
        for (var i = 0; i < _followers.Length; i++)
        {
            var other = _followers[i];
            var isAhead = other.MatchIndex > matchIndex || (other.MatchIndex == matchIndex && i < followerNumber);
            if (isAhead && other is { IsProbed: true, IsVoter: true, IsPaused: false })
            {
                aheadCount++;
            }
        }

        var settings = state.Settings!;
        return settings.MaxDelayMs == 0
            && !state.Quorum.IsJoint
            && aheadCount >= Math.Max(settings.WriteQuorum, state.Quorum.New.Commit);
    }

    // The state is hardly larger than the whole log, and loading it takes a fraction of the time that replaying the log
    // does. A damaged leader sends no snapshots (Rule 20).
    private bool IsSnapshotFaster(Progress follower) =>
        follower.NextIndex == 1
        && !state.IsDamaged
        && state.Log.BytesBetween(0, state.Log.AppliedIndex) > state.Options.Limits.MaxInflightBytes;

    private bool CanSendEntries(Progress follower) =>
        follower is { IsProbed: true, IsPaused: false, Peer: { IsConnected: true, SnapshotIndex: 0 } }
        && follower.NextIndex <= state.LastIndex
        && follower is { IsStoreListed: true } or { IsDamaged: false }
        && IsWithinFlowControlLimits(follower);

    // Rule 12: bounds the entries that a follower has not acknowledged, and those that are not yet visible on it.
    private bool IsWithinFlowControlLimits(Progress follower)
    {
        var limits = state.Options.Limits;
        var lastSentIndex = follower.NextIndex - 1;
        return state.Log.BytesBetween(follower.MatchIndex, lastSentIndex) < limits.MaxInflightBytes
            && state.Log.BytesBetween(follower.Visible.UpTo, lastSentIndex) < limits.MaxPendingBytes
            && lastSentIndex - follower.Visible.UpTo < limits.MaxPendingEntries;
    }

    private long LastIndexOfNextMessage(Progress follower) =>
        state.Log.LastIndexOfMessage(follower.NextIndex, state.Options.Limits.MaxMessageBytes);

    private void SendNextEntries(Progress follower)
    {
        var firstIndex = follower.NextIndex;
        var lastIndex = LastIndexOfNextMessage(follower);
        var lagMs = DrawLags(follower, firstIndex, lastIndex);
        follower.NextIndex = lastIndex + 1;
        follower.EntriesSentAt = state.Now;
        var count = (int)(lastIndex - firstIndex + 1);
        state.Output.SendEntries(follower.Peer, CreateAppendEntries(firstIndex, count, lagMs));
    }

    // Rule 7: draws a random simulated lag for each entry, except for those that the follower is catching up on.
    private int[]? DrawLags(Progress follower, long firstIndex, long lastIndex)
    {
        var settings = state.Settings!;
        if (settings.MaxDelayMs <= 0 || lastIndex <= follower.CatchUpIndex)
        {
            return null;
        }

        var lagMs = new int[lastIndex - firstIndex + 1];
        for (var index = Math.Max(firstIndex, follower.CatchUpIndex + 1); index <= lastIndex; index++)
        {
            lagMs[index - firstIndex] = state.Random.Next(settings.MinDelayMs, settings.MaxDelayMs + 1);
        }

        return lagMs;
    }

    private void AdvanceMatchIndex(Progress follower, long matchIndex)
    {
        var peer = follower.Peer;
        Invariant.Check(
            matchIndex <= state.LastIndex,
            $"Log Matching: {peer.Id} reports match index {matchIndex}, but the log ends at index {state.LastIndex}.");
        if (matchIndex <= follower.MatchIndex)
        {
            return;
        }

        var firstNewIndex = Math.Max(follower.MatchIndex + 1, _termStartIndex);
        follower.MatchIndex = matchIndex;
        follower.NextIndex = Math.Max(follower.NextIndex, matchIndex + 1);
        if (peer.SnapshotIndex > 0 && matchIndex >= peer.SnapshotIndex)
        {
            peer.SnapshotIndex = 0;
            follower.CatchUpIndex = state.LastIndex;
        }

        if (firstNewIndex <= matchIndex)
        {
            state.Output.ReportProgress(peer.Id, firstNewIndex, matchIndex, isVisible: false);
        }

        MaybeCommit();
    }

    private void AdvanceVisible(Progress follower, AppendResponse response)
    {
        var firstNewIndex = follower.Visible.UpTo + 1;
        follower.Visible.AddUpTo(response.VisibleIndex);
        if (firstNewIndex <= follower.Visible.UpTo)
        {
            state.Output.ReportProgress(follower.Peer.Id, firstNewIndex, follower.Visible.UpTo, isVisible: true);
        }

        foreach (var index in response.VisibleAbove ?? [])
        {
            if (follower.Visible.Add(index))
            {
                state.Output.ReportProgress(follower.Peer.Id, index, index, isVisible: true);
            }
        }
    }
}
