namespace KvStore.Raft;

/// <summary>Implements term changes, pre-vote and leader election (Rules 1 to 3).</summary>
internal sealed class Election(RaftState state, Membership membership, SnapshotTransfer snapshots)
{
    // Replaces the longer election timeout when no leader is known, or the connection to the leader has closed.
    private static readonly TimeSpan NoLeaderTimeout = TimeSpan.FromSeconds(1.5);

    // The time between pre-vote rounds, and also the maximum jitter that is added to a timeout.
    private static readonly TimeSpan PreVoteInterval = TimeSpan.FromSeconds(1);

    private readonly Dictionary<Peer, PreVoteResult> _preVotes = [];
    private readonly Dictionary<Peer, VoteResponse> _votes = [];
    private readonly List<GrantedLease> _previousLeases = []; // Of this node and its voters, when they voted.
    private readonly CrashLoopDetector _crashLoops = new();

    // A pre-vote's request ID is this base plus the send time in milliseconds. The base is random, so that a response
    // to an earlier process of this node is not taken for a recent one.
    private readonly long _requestIdBase = state.Random.NextInt64(1L << 48);

    private TimeSpan? _nextPreVoteAt; // Null until the first timeout is scheduled.
    private TimeSpan _campaignDeadline;
    private long _highestPreVoteTerm; // Pre-vote responses report terms but do not change this node's term.
    private bool _isPreCandidate; // Whether enough granted pre-votes start a campaign.

    /// <summary>Whether enough nodes have recently responded to pre-votes to form an election quorum.</summary>
    public bool HasActiveMajority => state.Quorum.CanElect(GetRecentPreVotes().Select(preVote => preVote.Peer));

    /// <summary>When <see cref="Tick"/> next has work to do.</summary>
    public TimeSpan NextTimer => state switch
    {
        { IsCandidate: false } => _nextPreVoteAt ?? state.Now,
        { Quorum.IsSoleVoter: true } => state.Now,
        _ => _campaignDeadline,
    };

    /// <summary>
    /// Whether this node needs no other vote, and has persisted its own. Leading any earlier, it could send a learner
    /// entries of a term that it forgets in a crash.
    /// </summary>
    public bool HasWonAlone => state is { IsCandidate: true, Quorum.IsSoleVoter: true, IsHardStateDirty: false };

    // Another fetch request would restart the snapshot, and a large snapshot would never complete.
    private bool IsFetchingSnapshot => state.Now - snapshots.LastFetchedChunkAt < 2 * PreVoteInterval;

    // Rule 11: only the first node in NODES may campaign with nothing but a bootstrap configuration in its log.
    // Otherwise another node could activate that cluster while the first, having lost its disk, bootstraps a second.
    private bool IsBootstrapNode =>
        !state.BelongsToCluster && !ReplacesStore && state.BootstrapNodeId == state.Options.NodeId;

    // Rule 20: however empty such a store is, the cluster of the damaged one exists.
    private bool ReplacesStore => state.StoreState != StoreState.Normal;

    /// <summary>Estimates each peer's current clock reading from its last pre-vote response.</summary>
    /// <remarks>
    /// The peer read its clock at some point between request and response, which gives a range. A synchronized node
    /// picks the value closest to its own clock. Any other node assumes that the peer responded immediately, because
    /// the response may have waited in the local receive buffer.
    /// </remarks>
    public IEnumerable<ClockReading> EstimatePeerClocks()
    {
        foreach (var (response, sentAt, receivedAt) in _preVotes.Values)
        {
            // A candidate sends no pre-votes, so the responses are older by the duration of the campaign.
            if (state.Now - sentAt >= 2 * RaftState.ResponseTimeout)
            {
                continue;
            }

            var earliestMs = response.Clock.TimeMs + (long)(state.Now - receivedAt).TotalMilliseconds;
            var latestMs = response.Clock.TimeMs + (long)(state.Now - sentAt).TotalMilliseconds;
            var estimateMs = state.Clock.IsSynchronized
                ? Math.Clamp(state.Clock.GetTimeMs(state.Now), earliestMs, latestMs)
                : latestMs;
            yield return response.Clock with { TimeMs = estimateMs };
        }
    }

    /// <summary>Resets the election timer after a message from the current term's leader.</summary>
    /// <param name="hasMajority">
    /// Whether the leader is in contact with a majority. If not, this node treats it as absent (Rule 4).
    /// </param>
    public void OnLeaderContact(bool hasMajority)
    {
        state.IsCandidate = false;
        if (hasMajority)
        {
            state.LastLeaderContactAt = state.Now;
            _isPreCandidate = false;

            // The preferred leader keeps sending pre-votes, to find out whether it could reach a majority as leader.
            if (!state.IsPreferredLeader)
            {
                ResetTimer(RaftState.ElectionTimeout);
            }
            else if (_nextPreVoteAt > state.Now + PreVoteInterval)
            {
                SchedulePreVoteNow(); // This node has just become the preferred leader.
            }
        }
        else if (state.LastLeaderContactAt is not null)
        {
            state.LastLeaderContactAt = null;
            ResetTimer(TimeSpan.Zero);
        }
    }

    /// <summary>Moves to a higher term, as a follower that knows no leader yet (Rule 1).</summary>
    /// <param name="votedFor">The node that gets this node's vote in the new term; empty for none yet.</param>
    public void BecomeFollower(long term, string votedFor = "")
    {
        Invariant.Check(term > state.Term, $"Election Safety: cannot move from term {state.Term} to term {term}.");
        if (state.Leader is not null)
        {
            state.Output.Emit(new RaftEvent.SteppedDown(term));
        }

        state.Term = term;
        state.VotedFor = votedFor;
        state.Leader = null;
        state.Follower = null;
        state.IsCandidate = false;
        state.IsHardStateDirty = true;
        state.Clock.OnNewTerm();
        _crashLoops.OnNewTerm(state.Now);
        OnLeaderLost();
    }

    /// <summary>Makes the next <see cref="Tick"/> start a pre-vote round.</summary>
    public void SchedulePreVoteNow() => _nextPreVoteAt = state.Now;

    /// <summary>
    /// Postpones the timeouts by the duration of a local process pause. The peers only appear silent because their
    /// messages have not been read yet.
    /// </summary>
    public void OnProcessPause(TimeSpan duration)
    {
        foreach (var peer in state.Roster.All)
        {
            peer.LastContactAt += duration;
        }

        state.LastLeaderContactAt += duration;
        _nextPreVoteAt += duration;
        _campaignDeadline += duration;
        if (duration >= RaftState.ResponseTimeout)
        {
            state.IsCandidate = false; // Another node may have been elected in the meantime.
        }
    }

    /// <summary>Shortens the timeout if the leader has disconnected, or sends a pre-vote to a new connection.</summary>
    public void OnConnectionChanged(Peer peer)
    {
        if (!peer.IsMember)
        {
            _preVotes.Remove(peer);
        }

        if (!peer.IsConnected && (state.Follower?.Leader.Id ?? state.VotedFor) == peer.Id)
        {
            _crashLoops.OnLeaderDisconnected(peer, state.Now);
        }

        // A former leader that keeps connecting and disconnecting must not postpone the election each time.
        if (!peer.IsConnected && state.Follower?.Leader == peer && state.LastLeaderContactAt is not null)
        {
            OnLeaderLost();
        }
        else if (_isPreCandidate && peer.IsMember)
        {
            SendPreVote(peer);
        }
    }

    /// <summary>Abandons a campaign that has timed out, and starts a pre-vote round if one is due.</summary>
    public void Tick()
    {
        if (state.IsCandidate && state.Now >= _campaignDeadline)
        {
            AbandonCampaign();
        }

        if (_nextPreVoteAt is null)
        {
            ResetTimer(NoLeaderTimeout);

            // The preferred leader gets a head start. A single node with an empty store waits instead: it may have lost
            // its disk after its cluster grew, and the other members then connect to it.
            if (state.Quorum.IsSoleVoter ? state.BelongsToCluster : state.IsPreferredLeader)
            {
                SchedulePreVoteNow();
            }
        }

        if (state.IsCandidate || state.Now < _nextPreVoteAt)
        {
            return;
        }

        _nextPreVoteAt = state.Now + PreVoteInterval;
        if (IsBootstrapNode || (state.BelongsToCluster && state.CanCampaign))
        {
            _isPreCandidate = !state.HasActiveLeader;
            foreach (var peer in state.Peers)
            {
                SendPreVote(peer);
            }

            if (state.Quorum.IsSoleVoter)
            {
                OnPreVotesChanged();
            }
        }
    }

    /// <summary>
    /// Grants a pre-vote if this node is a voter, has no active leader, and the sender's log is at least as up-to-date
    /// as its own (Rule 2).
    /// </summary>
    public void HandlePreVote(Peer peer, PreVote request)
    {
        var couldVote = !state.HasActiveLeader
            && state.IsVoter
            && !_crashLoops.IsCrashLooping(peer, state.Now)
            && !membership.IsFormerMember(peer, request.LastPosition);
        var isUpToDate = IsUpToDate(request.LastPosition);
        state.Output.Send(peer, new PreVoteResponse(
            IsGranted: couldVote && isUpToDate,
            HasNewerLog: couldVote && !isUpToDate,
            state.Log.LastPosition,
            BelongsToCluster: state.LastIndex > 0 || ReplacesStore,
            request.RequestId,
            state.ClockReading));
    }

    /// <summary>Records a pre-vote response, and campaigns if this node can now win.</summary>
    public void HandlePreVoteResponse(Peer peer, PreVoteResponse response)
    {
        var sentAt = TimeSpan.FromMilliseconds(response.RequestId - _requestIdBase);
        if (!peer.IsMember || sentAt > state.Now || state.Now - sentAt > RaftState.ResponseTimeout)
        {
            // A node that has lost its disk must not bootstrap a cluster on responses that predate the loss.
            return;
        }

        _preVotes[peer] = new PreVoteResult(response, sentAt, ReceivedAt: state.Now);
        _highestPreVoteTerm = Math.Max(_highestPreVoteTerm, response.Term);
        OnPreVotesChanged();
    }

    /// <summary>
    /// Grants at most one vote per term, and only to a candidate whose log is at least as up-to-date as this node's.
    /// The vote is persisted before the response is sent (Rule 3).
    /// </summary>
    public void HandleRequestVote(Peer peer, RequestVote request)
    {
        if (!state.HasActiveLeader)
        {
            state.Output.Emit(new RaftEvent.VoteRequested(peer.Id, state.Term));
        }

        var hasVoted = state.VotedFor.Length > 0;
        var isGranted = (!hasVoted || state.VotedFor == peer.Id)
            && state.Leader is null
            && IsUpToDate(request.LastPosition);
        if (isGranted && !hasVoted)
        {
            state.VotedFor = peer.Id;
            state.IsHardStateDirty = true;
        }

        // Rule 17: having moved to the candidate's term, this node grants nothing more to earlier leaders.
        var leaseRemainingMs = (long)Math.Ceiling((state.GrantedLease.ExpiresAt - state.Now).TotalMilliseconds);
        state.Output.SendAfterSync(peer, new VoteResponse(isGranted, IsLearner: !state.IsVoter)
        {
            LeaseRemainingMs = Math.Max(leaseRemainingMs, 0),
            LeaseHolderId = state.GrantedLease.HolderId,
        });
    }

    /// <summary>Counts a vote, and ends the campaign if it is won or can no longer succeed.</summary>
    public void HandleVoteResponse(Peer peer, VoteResponse response)
    {
        if (!state.IsCandidate)
        {
            return;
        }

        _votes[peer] = response;
        if (response.IsGranted)
        {
            var expiresAt = state.Now + TimeSpan.FromMilliseconds(response.LeaseRemainingMs);
            _previousLeases.Add(new GrantedLease(response.LeaseHolderId, expiresAt));
        }

        var granted = _votes
            .Where(vote => vote.Value is { IsGranted: true, IsLearner: false } && IsFromVoter(vote.Key, vote.Value))
            .Select(vote => vote.Key)
            .ToList();
        if (state.Quorum.CanElect(granted))
        {
            BecomeLeader();
            return;
        }

        var outstanding = state.Peers.Where(other => !_votes.ContainsKey(other));
        if (!state.Quorum.CanElect(granted.Concat(outstanding)))
        {
            AbandonCampaign();
        }
    }

    /// <summary>Starts to lead the term that this node has won.</summary>
    public void BecomeLeader()
    {
        state.IsCandidate = false;
        state.Leader = new LeaderState(state, membership, snapshots, [.. _previousLeases]);
        state.Leader.Start(EstimatePeerClocks());
    }

    /// <summary>Becomes a candidate in a new term, and requests votes once its own vote is persisted.</summary>
    public void Campaign(long minTerm = 0)
    {
        var nextTerm = Math.Max(state.Term, _highestPreVoteTerm) + 1;
        BecomeFollower(Math.Max(nextTerm, minTerm), votedFor: state.Options.NodeId);
        state.IsCandidate = true;
        _isPreCandidate = false;
        _campaignDeadline = state.Now + RaftState.ResponseTimeout;
        _votes.Clear();
        _previousLeases.Clear();
        _previousLeases.Add(state.GrantedLease);
        state.Output.Emit(new RaftEvent.CampaignStarted(state.Term));
        var bootstrapConfig = state.LastIndex == state.BootstrapIndex ? state.Log.Configs[0].Config : null;
        foreach (var peer in state.Peers)
        {
            state.Output.SendAfterSync(peer, new RequestVote(state.Log.LastPosition, bootstrapConfig));
        }
    }

    private void OnPreVotesChanged()
    {
        if (!_isPreCandidate || state.IsCandidate)
        {
            return;
        }

        if (IsBootstrapNode)
        {
            MaybeBootstrap();
        }
        else if (state.CanCampaign)
        {
            MaybeCampaign();
        }
    }

    // Rule 11. Every node must respond, and no other node may be connected. Otherwise a first node that has lost its
    // disk could bootstrap a second cluster next to the existing one.
    private void MaybeBootstrap()
    {
        var preVotes = GetRecentPreVotes().ToList();
        if (preVotes.Count == state.Peers.Count
            && preVotes.TrueForAll(preVote => !preVote.Response.BelongsToCluster)
            && !state.Roster.All.Any(static peer => peer is { IsMember: false, IsConnected: true }))
        {
            membership.Bootstrap(peer => _preVotes[peer].Response.StoreId);

            // The cluster that a restored log comes from went on for an unknown number of terms, and clients still hold
            // its log positions as ETags and tokens. The time in milliseconds exceeds all those terms, even if that
            // cluster was itself restored, and it differs between two restores of the same backup.
            var isRestored = state.LastIndex > 0;
            Campaign(minTerm: isRestored ? state.WallClockMs : 0);
        }
    }

    private void MaybeCampaign()
    {
        var voters = GetRecentPreVotes().Where(preVote => IsFromVoter(preVote.Peer, preVote.Response)).ToList();
        var granted = voters.FindAll(preVote => preVote.Response.IsGranted).ConvertAll(preVote => preVote.Peer);
        if (state.Quorum.CanElect(granted))
        {
            Campaign();
            return;
        }

        // Rule 5: a node that would win if its log were up-to-date fetches the missing entries first.
        var newerLogs = voters.FindAll(preVote => preVote.Response.HasNewerLog);
        var wouldWin = state.Quorum.CanElect(granted.Concat(newerLogs.Select(preVote => preVote.Peer)));
        if (wouldWin && !IsFetchingSnapshot)
        {
            var (source, _) = newerLogs.MaxBy(
                preVote => (preVote.Response.LastPosition.Term, preVote.Response.LastPosition.Index));
            state.Output.Emit(new RaftEvent.LogFetchStarted(source.Id, state.LastIndex));
            state.Output.Send(source, new FetchRequest(state.Terms.StartsSince(state.CommitIndex), state.LastIndex));
            _isPreCandidate = false; // Until the next pre-vote round, which starts early when the fetch completes.
        }
    }

    private IEnumerable<(Peer Peer, PreVoteResponse Response)> GetRecentPreVotes() =>
        from preVote in _preVotes
        where preVote.Key.IsMember && state.Now - preVote.Value.SentAt < RaftState.ResponseTimeout
        select (preVote.Key, preVote.Value.Response);

    // Whether a log that ends at the given position is at least as up-to-date as the local log (Rule 3).
    private bool IsUpToDate(LogPosition lastPosition) => !lastPosition.IsOlderThan(state.Log.LastPosition);

    // Rule 11: a vote counts if the candidate's latest configuration, committed or not, lists the sender's store.
    private bool IsFromVoter(Peer peer, Message response) => peer.Role != MemberRole.Learner
        && state.Log.ConfigAt(state.LastIndex)?.GetStoreId(peer.Id) == response.StoreId;

    private void SendPreVote(Peer peer)
    {
        if (peer.IsConnected)
        {
            var requestId = _requestIdBase + (long)state.Now.TotalMilliseconds;
            state.Output.Send(peer, new PreVote(state.Log.LastPosition, requestId));
        }
    }

    private void OnLeaderLost()
    {
        state.LastLeaderContactAt = null;
        ResetTimer(NoLeaderTimeout);
    }

    private void AbandonCampaign()
    {
        state.IsCandidate = false;
        ResetTimer(TimeSpan.Zero);
    }

    private void ResetTimer(TimeSpan timeout)
    {
        var jitter = state.Random.NextDouble() * PreVoteInterval;
        _nextPreVoteAt = state.Now + timeout + jitter;
        _isPreCandidate = false;
    }

    private readonly record struct PreVoteResult(PreVoteResponse Response, TimeSpan SentAt, TimeSpan ReceivedAt);
}
