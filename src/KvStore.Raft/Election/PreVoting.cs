namespace KvStore.Raft;

/// <summary>
/// Finds out, without changing any term, whether this node could win an election, and answers the same question for
/// its peers (Rule 2). The responses lead to a campaign, a log fetch (Rule 5) or a bootstrap (Rule 11).
/// </summary>
/// <remarks>
/// <para>
/// Candidates keep out of each other's way. A peer that has granted a pre-vote delays an imminent round of its own by a
/// quarter of the interval. If two rounds cross, the node with the newer log goes on; with equal logs the preferred
/// leader does, or else the node with the lower ID. The other abandons its round, but at most once per timeout.
/// </para>
/// <para>
/// A node that has just voted neither grants pre-votes nor campaigns for 1.5 s, unless its candidate disconnects or
/// gives up. Otherwise the winner could be deposed before its voters have heard from it.
/// </para>
/// <para>
/// After a split vote, the deciding voter may have a very slow disk, and a new election among the others is then
/// faster. So if a majority of the voters has answered within a time t without electing the candidate, it waits only
/// another t plus the yield timeout, instead of 4 s. A candidate that has lost three times in a row waits for 2.5 s, so
/// that its voters are free to elect another node.
/// </para>
/// </remarks>
internal sealed class PreVoting(
    RaftState state, ElectionTimer timer, Election election, Membership membership, SnapshotTransfer snapshots)
{
    private static readonly TimeSpan MaxChunkInterval = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan RequestIdResolution = TimeSpan.FromMilliseconds(1);

    private readonly Dictionary<Peer, PreVoteResult> _preVotes = [];

    // A pre-vote's request ID is this base plus the send time in milliseconds. The base is random, so that a response
    // to an earlier process of this node is not taken for a recent one.
    private readonly long _requestIdBase = state.Random.NextInt64(1L << 48);

    private bool _hasConnectedToMajority;
    private TimeSpan _fetchStartedAt = TimeSpan.MinValue;

    /// <summary>Whether enough nodes have recently responded to pre-votes to form an election quorum.</summary>
    public bool HasActiveMajority => state.Quorum.CanElect(GetRecentPreVotes().Select(preVote => preVote.Peer));

    /// <summary>When <see cref="Tick"/> next has work to do, unless this node is a candidate.</summary>
    public TimeSpan NextTimer => timer.NextPreVoteAt ?? state.Now;

    // Another fetch request would make the sender repeat the chunks that are on their way.
    private bool IsFetchingSnapshot => state.Now - snapshots.LastFetchedChunkAt < MaxChunkInterval;

    // Rule 11: only the first node in NODES may campaign with nothing but a bootstrap configuration in its log.
    // Otherwise another node could activate that cluster while the first, having lost its disk, bootstraps a second.
    private bool IsBootstrapNode => state.BootstrapNodeId == state.Options.NodeId
        && !state.BelongsToCluster
        && !state.HasLearnedOfCommit
        && !ReplacesStore;

    // Rule 20: however empty such a store is, the cluster of the damaged one exists.
    private bool ReplacesStore => state.StoreState != StoreState.Normal;

    /// <summary>Starts a round of pre-votes if one is due.</summary>
    public void Tick()
    {
        if (timer.NextPreVoteAt is null)
        {
            timer.EndRoundAndWait(ElectionTimer.NoLeaderTimeout);

            // The preferred leader gets a head start. A single node with an empty store waits instead: it may have lost
            // its disk after its cluster grew, and the other members then connect to it.
            if (state.Quorum.IsSoleVoter ? state.BelongsToCluster : state.IsPreferredLeader)
            {
                timer.ExpireNow();
            }
        }

        if (state.IsCandidate || state.Now < timer.NextPreVoteAt)
        {
            return;
        }

        timer.OnRoundStarted();
        if (IsBootstrapNode || (state.BelongsToCluster && state.CanCampaign))
        {
            timer.OpenRound();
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

    /// <summary>Gives up on a leader that has disconnected, or sends a pre-vote to a new connection.</summary>
    public void OnConnectionChanged(Peer peer)
    {
        if (!peer.IsMember)
        {
            _preVotes.Remove(peer);
        }

        if (!peer.IsConnected)
        {
            state.Cooldowns.OnDisconnected(peer);
        }

        if (!_hasConnectedToMajority && state.Quorum.CanElect(state.Peers.Where(static other => other.IsConnected)))
        {
            _hasConnectedToMajority = true;
            timer.OnFirstMajorityConnected();
        }

        // A former leader that keeps connecting and disconnecting must not postpone the election each time.
        if (!peer.IsConnected && state.Follower?.Leader == peer && state.LastLeaderContactAt is not null)
        {
            timer.GiveUpOnLeader(new(LeaderChangeReason.Disconnected, $"the connection to {peer.Id} closed"));
        }
        else if (timer.IsPreCandidate && peer.IsMember)
        {
            SendPreVote(peer);
        }
    }

    /// <summary>
    /// Grants a pre-vote if this node is a voter, neither has an active leader nor is about to get one, and the
    /// sender's log is at least as up-to-date as its own (Rule 2).
    /// </summary>
    public void HandlePreVote(Peer peer, PreVote request)
    {
        election.ObservePreVote(peer);

        // A leader asks for pre-votes in its own term only after a restart. Its traffic must not pass for a leader's.
        if (state.Follower?.Leader == peer && request.Term == state.Term && state.HasActiveLeader)
        {
            timer.GiveUpOnLeader(new(LeaderChangeReason.Disconnected, $"{peer.Id} restarted"));
        }

        // A cooldown lets the others go first. The preferred leader campaigns as soon as it starts, so in a fast crash
        // loop it would win every election and never commit anything.
        var couldVote = !state.HasActiveLeader
            && !election.IsAwaitingOutcome
            && state.IsStoreListed
            && !state.Cooldowns.MustLetOthersGoFirst(peer)
            && !membership.IsFormerMember(peer, request.LastPosition);
        var isUpToDate = election.IsUpToDate(request.LastPosition);
        if (couldVote && isUpToDate)
        {
            timer.OnPreVoteGranted(state.Log.LastPosition.IsOlderThan(request.LastPosition) || timer.GoesFirst(peer));
        }

        state.Output.Send(peer, new PreVoteResponse(
            IsGranted: couldVote && isUpToDate,
            HasNewerLog: couldVote && !isUpToDate,
            state.Log.LastPosition,
            BelongsToCluster: state.LastIndex > 0 || ReplacesStore || state.BootstrapNodeId is null,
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
        election.ObservePreVoteResponse(peer, response.Term);
        OnPreVotesChanged();
    }

    /// <summary>Estimates each peer's current clock reading from its last pre-vote response.</summary>
    /// <remarks>
    /// The peer read its clock at some point between request and response, which gives a range. A synchronized node
    /// picks the value closest to its own clock. Any other node assumes that the peer responded immediately, because
    /// the response may have waited in the local receive buffer.
    /// </remarks>
    public IEnumerable<ClockReading> EstimatePeerClocks()
    {
        foreach (var (peer, (response, sentAt, receivedAt)) in _preVotes)
        {
            if (peer.Role == MemberRole.ReadReplica && !response.Clock.IsClusterTime)
            {
                continue; // Its wall clock has no vote either.
            }

            // A candidate sends no pre-votes, so it keeps those that began its campaign, however long that has taken.
            if (election.CampaignedAt - sentAt >= RaftState.ResponseTimeout)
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

    private void OnPreVotesChanged()
    {
        if (!timer.IsPreCandidate || state.IsCandidate || election.IsAwaitingOutcome)
        {
            return;
        }

        if (IsBootstrapNode)
        {
            MaybeBootstrap();
        }
        else if (state.CanCampaign)
        {
            CampaignOrFetchLog();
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
            election.Campaign(minTerm: isRestored ? state.WallClockMs : 0);
        }
    }

    private void CampaignOrFetchLog()
    {
        // With the grants of the previous election, a single broken connection would depose its winner.
        var voters = GetRecentPreVotes()
            .Where(preVote => _preVotes[preVote.Peer].SentAt + RequestIdResolution > timer.LeaderSeenAt)
            .Where(preVote => election.IsFromVoter(preVote.Peer, preVote.Response))
            .ToList();

        var granted = voters.Select(preVote => preVote.Peer).Where(peer => IsGrant(_preVotes[peer])).ToList();
        if (state.Quorum.CanElect(granted))
        {
            election.Campaign();
        }
        else
        {
            FetchLogIfItWouldWin(voters, granted);
        }
    }

    // Rule 5: a node that would win if its log were up-to-date fetches the missing entries first.
    private void FetchLogIfItWouldWin(List<(Peer Peer, PreVoteResponse Response)> voters, List<Peer> granted)
    {
        // A response from before the last fetch can name a log that is no longer newer.
        var newerLogs = voters.FindAll(preVote =>
            preVote.Response.HasNewerLog && state.Log.LastPosition.IsOlderThan(preVote.Response.LastPosition));
        var wouldWin = state.Quorum.CanElect(granted.Concat(newerLogs.Select(preVote => preVote.Peer)));
        if (wouldWin && !IsFetchingSnapshot)
        {
            var (source, _) = newerLogs.MaxBy(
                preVote => (preVote.Response.LastPosition.Term, preVote.Response.LastPosition.Index));
            _fetchStartedAt = state.Now;
            state.Output.Emit(new RaftEvent.LogFetchStarted(source.Id, state.LastIndex));
            var terms = state.Terms.StartsSince(state.CommitIndex);
            state.Output.Send(source, new FetchRequest(terms, state.LastIndex) { Snapshot = snapshots.Received });
            timer.CloseRound(); // The next one starts early when the fetch completes.
        }
    }

    // A leader without a majority goes on appending, so on slow links every pre-vote can be outdated on arrival. A
    // refusal for a log that this node has received since therefore counts. The refusals that led to a fetch do not,
    // because the leader may have recovered during the fetch.
    private bool IsGrant(PreVoteResult preVote) => preVote.Response.IsGranted
        || (preVote.Response.HasNewerLog
            && preVote.SentAt > _fetchStartedAt
            && !state.Log.LastPosition.IsOlderThan(preVote.Response.LastPosition));

    private IEnumerable<(Peer Peer, PreVoteResponse Response)> GetRecentPreVotes() =>
        from preVote in _preVotes
        where preVote.Key.IsMember && state.Now - preVote.Value.SentAt < RaftState.ResponseTimeout
        select (preVote.Key, preVote.Value.Response);

    private void SendPreVote(Peer peer)
    {
        if (peer.IsConnected)
        {
            var requestId = _requestIdBase + (long)state.Now.TotalMilliseconds;
            state.Output.Send(peer, new PreVote(state.Log.LastPosition, requestId));
        }
    }

    private readonly record struct PreVoteResult(PreVoteResponse Response, TimeSpan SentAt, TimeSpan ReceivedAt);
}
