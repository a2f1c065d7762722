namespace KvStore.Raft;

/// <summary>Moves the node between terms and roles: it campaigns, votes and counts votes (Rules 1 and 3).</summary>
internal sealed class Election(RaftState state, ElectionTimer timer, Membership membership, SnapshotTransfer snapshots)
{
    private readonly Dictionary<Peer, VoteResponse> _votes = [];
    private readonly List<GrantedLease> _previousLeases = []; // Of this node and its voters, when they voted.
    private long _leaderTimeMs; // The latest that any of them knew a leader to have reached.
    private LeaderChange _change = LeaderChange.Unknown; // The reason for the latest campaign.
    private TimeSpan _campaignDeadline;
    private TimeSpan _awaitsOutcomeUntil = TimeSpan.MinValue; // Of the campaign that has this node's vote.
    private TimeSpan? _activeSince; // A peer that has answered no pre-vote since then is not expected to vote.
    private long _highestPreVoteTerm; // Pre-vote responses report terms but do not change this node's term.

    /// <summary>When this node's latest campaign began.</summary>
    public TimeSpan CampaignedAt { get; private set; }

    /// <summary>When the campaign of this candidate is decided or times out.</summary>
    public TimeSpan NextTimer => state.Quorum.IsSoleVoter ? state.Now : _campaignDeadline;

    /// <summary>
    /// Whether this node needs no other vote, and has persisted its own. Leading any earlier, it could send a learner
    /// entries of a term that it forgets in a crash.
    /// </summary>
    public bool HasWonAlone => state is { IsCandidate: true, Quorum.IsSoleVoter: true, IsHardStateDirty: false };

    /// <summary>Whether this node has just voted, and its candidate may be about to lead (Rule 2).</summary>
    /// <remarks>
    /// It takes a round trip for a voter to hear from the winner. Until then it has no leader, and if it supported
    /// another node's pre-vote, that node would depose the winner with a later term before its first commit.
    /// </remarks>
    public bool IsAwaitingOutcome => state.Now < _awaitsOutcomeUntil
        && state.Follower is null
        && (state.IsCandidate || state.Roster.Find(state.VotedFor) is { IsConnected: true });

    /// <summary>Moves to a higher term, as a follower that knows no leader yet (Rule 1).</summary>
    /// <param name="sourceId">The node that has started the term, or has told this node of it.</param>
    public void AdvanceTerm(long term, string sourceId)
    {
        if (state.Leader is not null)
        {
            state.Output.Emit(new RaftEvent.SteppedDown(term));
        }

        state.Cooldowns.OnTermEnding(sourceId);
        timer.OnTermEnding();
        state.EnterTerm(term);
    }

    /// <summary>Abandons a campaign that has timed out.</summary>
    public void Tick()
    {
        if (state.IsCandidate && state.Now >= _campaignDeadline)
        {
            AbandonCampaign();
        }
    }

    /// <summary>Extends the campaign by the duration of a local process pause, or ends it after a long one.</summary>
    public void OnProcessPause(TimeSpan duration)
    {
        _campaignDeadline += duration;
        if (duration >= RaftState.ResponseTimeout)
        {
            state.IsCandidate = false; // Another node may have been elected in the meantime.
        }
    }

    /// <summary>Extends the campaign by the fsync of this node's vote, before which no other node knew of it.</summary>
    public void OnSynced(TimeSpan syncTime)
    {
        if (state.IsHardStateDirty && IsAwaitingOutcome)
        {
            _campaignDeadline += syncTime;
            _awaitsOutcomeUntil += syncTime;
        }
    }

    /// <summary>Notes that a peer is not campaigning, because it has sent a pre-vote.</summary>
    public void ObservePreVote(Peer peer)
    {
        if (peer.Id == state.VotedFor)
        {
            _awaitsOutcomeUntil = TimeSpan.MinValue;
        }
    }

    /// <summary>Notes that a peer responds, and its term, which the next campaign must exceed.</summary>
    public void ObservePreVoteResponse(Peer peer, long term)
    {
        peer.LastPreVoteResponseAt = state.Now;
        _highestPreVoteTerm = Math.Max(_highestPreVoteTerm, term);
    }

    /// <summary>
    /// Grants at most one vote per term, and only to a candidate whose log is at least as up-to-date as this node's.
    /// The vote is persisted before the response is sent (Rule 3).
    /// </summary>
    public void HandleRequestVote(Peer peer, RequestVote request)
    {
        Invariant.Check(
            request.Term == state.Term,
            $"Election Safety: a vote request of term {request.Term} was let into term {state.Term}.");
        Invariant.Check(
            state.Output.NewStoreId is null,
            $"Election Safety: store {state.StoreId} has given up its vote, but answers {peer.Id}.");
        var hasVoted = state.VotedFor.Length > 0;
        var isGranted = (!hasVoted || state.VotedFor == peer.Id)
            && state.Leader is null
            && IsUpToDate(request.LastPosition);
        if (isGranted && !hasVoted)
        {
            VoteFor(peer.Id);
        }

        // Rule 17: having moved to the candidate's term, this node grants nothing more to earlier leaders.
        var leaseRemainingMs = (long)Math.Ceiling((state.GrantedLease.ExpiresAt - state.Now).TotalMilliseconds);
        state.Output.SendAfterSync(peer, new VoteResponse(isGranted, IsLearner: !state.IsStoreListed)
        {
            LeaseRemainingMs = Math.Max(leaseRemainingMs, 0),
            LeaseHolderId = state.GrantedLease.HolderId,
            LeaseEndTimeMs = state.GrantedLease.EndTimeMs,
            LeaderTimeMs = state.LeaderTimeMs,
        });
    }

    /// <summary>Counts a vote, and abandons the campaign if it can no longer succeed.</summary>
    /// <returns>Whether this node has won the election.</returns>
    public bool HandleVoteResponse(Peer peer, VoteResponse response)
    {
        Invariant.Check(
            response.Term == state.Term,
            $"Election Safety: a vote of term {response.Term} was let into term {state.Term}.");
        if (!state.IsCandidate)
        {
            return false;
        }

        _votes[peer] = response;
        if (response.IsGranted)
        {
            var expiresAt = state.Now + TimeSpan.FromMilliseconds(response.LeaseRemainingMs);
            _previousLeases.Add(new GrantedLease(response.LeaseHolderId, expiresAt, response.LeaseEndTimeMs));
            _leaderTimeMs = Math.Max(_leaderTimeMs, response.LeaderTimeMs);
        }

        // A node whose store is not listed answers too, but has no vote in this term or the next (Rule 11).
        var answered = _votes
            .Where(vote => !vote.Value.IsLearner && IsFromVoter(vote.Key, vote.Value))
            .Select(vote => vote.Key)
            .ToList();
        var granted = answered.FindAll(voter => _votes[voter].IsGranted);
        if (state.Quorum.CanElect(granted))
        {
            return true;
        }

        // After a split vote, waiting for the failed leader's would prolong the failover. Its other messages prove
        // nothing, because it may be able to send but not to receive.
        var outstanding = state.Peers.Where(other => !_votes.ContainsKey(other)
            && (_activeSince is null || (other.IsConnected && other.LastPreVoteResponseAt >= _activeSince)));
        if (!state.Quorum.CanElect(granted.Concat(outstanding)))
        {
            AbandonCampaign();
        }
        else if (state.Quorum.CanElect(answered))
        {
            // Those that have answered can elect a leader in the next term, without a voter that is much slower.
            var waitsUntil = state.Now + (state.Now - CampaignedAt) + state.Timeouts.Yield;
            _campaignDeadline = TimeSpans.Min(_campaignDeadline, waitsUntil);
        }

        return false;
    }

    /// <summary>Starts to lead the term that this node has won.</summary>
    /// <param name="peerClocks">The readings from which the leader sets the cluster time.</param>
    public void BecomeLeader(IEnumerable<ClockReading> peerClocks)
    {
        Invariant.Check(
            state is { Leader: null, Follower: null } && state.VotedFor == state.Options.NodeId,
            $"Election Safety: term {state.Term} already has a leader, or this node has not voted for itself.");
        state.IsCandidate = false;
        state.Leader = new LeaderState(state, membership, snapshots, [.. _previousLeases], _change);
        state.Leader.Start(peerClocks, timer.OnElected(CampaignedAt));
        state.Clock.AdvanceTo(_leaderTimeMs, state.Now);
    }

    /// <summary>Becomes a candidate in a new term, and requests votes once its own vote is persisted.</summary>
    /// <param name="transfer">The reason for a transfer to this node; null if the campaign follows a pre-vote.</param>
    public void Campaign(LeaderChange? transfer = null, long minTerm = 0)
    {
        Invariant.Check(
            state.Leader is null && state.Quorum.OwnRole.IsVoting,
            $"Election Safety: the leader of term {state.Term} or a non-voter ({state.Quorum.OwnRole}) campaigns.");
        _change = transfer ?? timer.LeaderLoss ?? new(LeaderChangeReason.NoLeader, "the cluster had no leader");
        var outageStartedAt = TimeSpans.Max(timer.FirstRoundAt ?? state.Now, state.Now - state.Timeouts.Inactivity);
        _activeSince = transfer is null ? outageStartedAt : null;
        var nextTerm = Math.Max(state.Term, _highestPreVoteTerm) + 1;
        AdvanceTerm(Math.Max(nextTerm, minTerm), state.Options.NodeId);
        VoteFor(state.Options.NodeId);
        state.IsCandidate = true;
        CampaignedAt = state.Now;
        _campaignDeadline = state.Now + RaftState.ResponseTimeout;
        _votes.Clear();
        _previousLeases.Clear();
        _previousLeases.Add(state.GrantedLease);
        _leaderTimeMs = state.LeaderTimeMs;
        state.Output.Emit(new RaftEvent.CampaignStarted(state.Term));
        var bootstrapConfig = state.LastIndex == state.BootstrapIndex ? state.Log.Configs[0].Config : null;
        foreach (var peer in state.Peers)
        {
            state.Output.SendAfterSync(peer, new RequestVote(state.Log.LastPosition, bootstrapConfig));
        }
    }

    /// <summary>Whether a log that ends at a position is at least as up-to-date as the local one (Rule 3).</summary>
    public bool IsUpToDate(LogPosition lastPosition) => !lastPosition.IsOlderThan(state.Log.LastPosition);

    /// <summary>Whether the latest configuration, committed or not, lists the sender's store (Rule 11).</summary>
    public bool IsFromVoter(Peer peer, Message response) => peer.Role.IsVoting
        && state.Log.ConfigAt(state.LastIndex)?.GetStoreId(peer.Id) == response.StoreId;

    private void VoteFor(string nodeId)
    {
        state.VoteFor(nodeId);
        _awaitsOutcomeUntil = state.Now + ElectionTimer.NoLeaderTimeout;
    }

    private void AbandonCampaign()
    {
        state.IsCandidate = false;
        timer.OnCampaignFailed();
    }
}
