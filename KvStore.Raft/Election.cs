namespace KvStore.Raft;

/// <summary>Terms, votes, and who leads next: asking the others, and standing for election (Rules 1 to 3).</summary>
internal sealed class Election(RaftState state, Membership membership)
{
    private static readonly TimeSpan ClosedPatience = TimeSpan.FromSeconds(1.5);
    private static readonly TimeSpan AskPause = TimeSpan.FromSeconds(1);

    private readonly Dictionary<Peer, (PreVoteResponse Response, TimeSpan AskedAt, TimeSpan AnsweredAt)> _answers = [];
    private readonly Dictionary<Peer, VoteResponse> _votes = [];
    private readonly long _start = state.Random.NextInt64(1L << 48); // Where this process begins to count milliseconds.
    private TimeSpan? _askAt; // Null before the first tick.
    private TimeSpan _voteEndsAt;
    private long _highestTerm; // In answers to PreVote, which store nothing.
    private bool _isAsking;

    /// <summary>Whether so many nodes answer that this one could be elected.</summary>
    public bool HasActiveMajority => FreshAnswers().Count() + 1 >= state.Quorums.Election;

    /// <summary>
    /// What the others take the time to be. Each has read its clock at some moment between the question and the answer:
    /// at that which agrees best with this node's, if that knows the time. Else at the first, since the answer may have
    /// waited here.
    /// </summary>
    public IEnumerable<ClockReading> Clocks =>
        from answer in _answers.Values
        where state.Now - answer.AskedAt < 2 * RaftState.ResponseTimeout // While it stands it asks no more.
        let clock = answer.Response.Clock
        let least = clock.TimeMs + (long)(state.Now - answer.AnsweredAt).TotalMilliseconds
        let most = clock.TimeMs + (long)(state.Now - answer.AskedAt).TotalMilliseconds
        select clock with
        {
            TimeMs = state.Clock.IsSynchronized ? Math.Clamp(state.Clock.GetTimeMs(state.Now), least, most) : most
        };

    public TimeSpan NextTimer => state.IsCandidate ? _voteEndsAt : _askAt ?? state.Now;

    // To ask again would have the snapshot begin anew, and a large one would never end.
    private bool IsFetching => state.Now - state.PartFetchedAt < 2 * AskPause;

    // Rule 11. Nobody else stands on a founding CONFIG alone: else one cluster could begin while its founder, whose
    // disk was lost, founds another.
    private bool IsFounder => !state.BelongsToCluster && state.Options.Nodes[0] == state.Options.NodeId;

    /// <summary>The leader of this term spoke.</summary>
    /// <param name="hasMajority">
    /// Whether a majority follows it. If not, this node looks for another at once (Rule 4).
    /// </param>
    public void OnLeaderContact(bool hasMajority)
    {
        state.IsCandidate = false;
        if (hasMajority || BugInjection.IsActive(InjectedBug.MinorityLeaderBlocksElection))
        {
            state.LeaderHeardAt = state.Now;
            _isAsking = false;
            if (!state.IsPreferredLeader) // Which goes on asking, to know whether it could lead.
            {
                WaitFor(RaftState.ElectionTimeout);
            }
            else if (_askAt > state.Now + AskPause)
            {
                SchedulePreVoteNow(); // It has just been named.
            }
        }
        else if (state.LeaderHeardAt is not null)
        {
            state.LeaderHeardAt = null;
            WaitFor(TimeSpan.Zero);
        }
    }

    /// <summary>Rule 1: a higher term has begun, and nobody is known to lead it yet.</summary>
    /// <param name="votedFor">Whom this node votes for in it; empty for nobody yet.</param>
    public void BecomeFollower(long term, string votedFor = "")
    {
        Invariant.Check(term > state.Term, $"ONE LEADER: term {term} after term {state.Term}.");
        if (state.Leader is not null)
        {
            state.Note(RaftEvent.StoppedLeading, $"This node leads no more: term {term} has begun");
        }

        state.Term = term;
        state.VotedFor = votedFor;
        state.Leader = null;
        state.Follower = null;
        state.IsHardStateDirty = true;
        state.Clock.OnNewTerm();
        state.IsCandidate = false;
        LoseLeader();
    }

    /// <summary>This node has what it lacked, and asks again.</summary>
    public void SchedulePreVoteNow() => _askAt = state.Now;

    public void OnProcessPause(TimeSpan time)
    {
        // This machine, and not the others: what they have sent meanwhile has not been read yet.
        foreach (var peer in state.Peers)
        {
            peer.LastContactAt += time;
        }

        state.LeaderHeardAt = state.LeaderHeardAt + time;
        _askAt = _askAt + time;
        _voteEndsAt = _voteEndsAt + time;
        state.IsCandidate &= time < RaftState.ResponseTimeout; // Another node may long have been elected.
    }

    /// <summary>There is a connection to another node now, or none any more: then a leader is not heard.</summary>
    public void Connected(Peer peer)
    {
        if (!peer.IsConnected && state.Follower?.Leader == peer)
        {
            LoseLeader();
        }
        else if (_isAsking)
        {
            Ask(peer);
        }
    }

    public void Tick()
    {
        if (state.IsCandidate && state.Now >= _voteEndsAt)
        {
            LoseVote();
        }

        if (_askAt is null)
        {
            WaitFor(ClosedPatience);
            _askAt = state.IsPreferredLeader ? state.Now : _askAt; // It asks at once when it starts.
        }

        if (state.IsCandidate || state.Now < _askAt)
        {
            return;
        }

        _askAt = state.Now + AskPause;
        if (IsFounder || (state.BelongsToCluster && state.IsVoter))
        {
            _isAsking = !state.HasActiveLeader;
            foreach (var peer in state.Peers)
            {
                Ask(peer);
            }
        }
    }

    /// <summary>
    /// Rule 2: yes means that I hear no leader either, your log is not older than mine, and my vote would count.
    /// </summary>
    public void Take(Peer peer, PreVote ask)
    {
        var couldVote = !state.HasActiveLeader && state.IsVoter;
        var isOlder = IsOlderThanMine(ask.LastPosition);
        state.Send(peer, new PreVoteResponse(
            couldVote && !isOlder,
            couldVote && isOlder,
            state.Log.LastPosition,
            state.LastIndex > 0,
            ask.RequestId,
            state.ClockReading));
    }

    public void Take(Peer peer, PreVoteResponse response)
    {
        var askedAt = TimeSpan.FromMilliseconds(response.RequestId - _start);
        if (askedAt > state.Now || state.Now - askedAt > RaftState.ResponseTimeout)
        {
            return; // A node that has lost its disk must not found a cluster on what others said before that.
        }

        _answers[peer] = (response, askedAt, state.Now);
        _highestTerm = Math.Max(_highestTerm, response.Term);
        if (_isAsking && !state.IsCandidate)
        {
            StandWhenPossible();
        }
    }

    /// <summary>Rule 3: one vote a term, on disk before the answer, and never for a log older than one's own.</summary>
    public void Take(Peer peer, RequestVote request)
    {
        var isGranted = (state.VotedFor.Length == 0 || state.VotedFor == peer.Id)
            && state.Leader is null
            && !IsOlderThanMine(request.LastPosition);
        if (isGranted && state.VotedFor.Length == 0)
        {
            state.VotedFor = peer.Id;
            state.IsHardStateDirty = true;
        }

        state.Respond(peer, new VoteResponse(isGranted, !state.IsVoter));
    }

    /// <summary>Counts a vote.</summary>
    /// <returns>Whether this node is elected.</returns>
    public bool Take(Peer peer, VoteResponse response)
    {
        if (!state.IsCandidate)
        {
            return false;
        }

        _votes[peer] = response;
        var granted = _votes.Count(vote =>
            vote.Value is { IsGranted: true, IsLearner: false } && Votes(vote.Key, vote.Value)) + 1;
        if (granted >= state.Quorums.Election)
        {
            state.IsCandidate = false;
            return true;
        }

        if (state.Peers.Count - _votes.Count + granted < state.Quorums.Election)
        {
            LoseVote();
        }

        return false;
    }

    /// <summary>
    /// Takes the next term and asks for votes. They are asked for when this node's own vote is on disk.
    /// </summary>
    public void Campaign()
    {
        BecomeFollower(Math.Max(state.Term, _highestTerm) + 1, votedFor: state.Options.NodeId);
        state.IsCandidate = true;
        _isAsking = false;
        _voteEndsAt = state.Now + RaftState.ResponseTimeout;
        _votes.Clear();
        state.Note(RaftEvent.Standing, $"This node stands for election in term {state.Term}");
        var founding = state.LastIndex == state.BootstrapIndex ? state.Log.Configs[0].Config : null;
        foreach (var peer in state.Peers)
        {
            state.Respond(peer, new RequestVote(state.Log.LastPosition, founding));
        }
    }

    private void StandWhenPossible()
    {
        var answers = FreshAnswers().ToList();
        if (IsFounder)
        {
            // Rule 11: all must be there, or a cluster that lost its first node's disk would be founded again beside
            // itself.
            if (answers.Count == state.Peers.Count && answers.TrueForAll(answer => !answer.Response.BelongsToCluster))
            {
                membership.Bootstrap(answers.Select(answer => new Voter(answer.Peer.Id, answer.Response.StoreId)));
                Campaign();
            }

            return;
        }

        var voters = answers.FindAll(answer => Votes(answer.Peer, answer.Response));
        var granted = voters.Count(answer => answer.Response.IsGranted) + 1;
        var newer = voters.FindAll(answer => answer.Response.HasNewerLog);
        if (granted >= state.Quorums.Election)
        {
            Campaign();
        }
        else if (granted + newer.Count >= state.Quorums.Election
            && !IsFetching
            && !BugInjection.IsActive(InjectedBug.NoLogFetch))
        {
            // Rule 5: who could win but lacks entries fetches them first.
            var (best, _) =
                newer.MaxBy(answer => (answer.Response.LastPosition.Term, answer.Response.LastPosition.Index));
            state.Note(
                RaftEvent.Fetching,
                $"This node could lead, but lacks what follows version {state.LastIndex}: it gets that from {best.Id} first");
            state.Send(best, new FetchRequest(state.Terms.StartsSince(state.CommitIndex), state.LastIndex));
            _isAsking = false; // It goes on when they are there, or with the next round.
        }
    }

    private IEnumerable<(Peer Peer, PreVoteResponse Response)> FreshAnswers() =>
        from answer in _answers
        where state.Now - answer.Value.AskedAt < RaftState.ResponseTimeout
        select (answer.Key, answer.Value.Response);

    // Compares last term, then last index (Rule 3).
    private bool IsOlderThanMine(LogPosition end) =>
        BugInjection.IsActive(InjectedBug.LongestLogWins)
            ? end.Index < state.LastIndex
            : end.IsOlderThan(state.Log.LastPosition);

    /// <summary>
    /// Rule 11: whether a disk's vote counts for this candidate. Its newest CONFIG says so, committed or not.
    /// </summary>
    private bool Votes(Peer peer, Message response) =>
        state.Log.ConfigAt(state.LastIndex)?.GetStoreId(peer.Id) == response.StoreId
            || BugInjection.IsActive(InjectedBug.WipedStoreVotes)
            || BugInjection.IsActive(InjectedBug.CaughtUpLearnerCounts);

    private void Ask(Peer peer)
    {
        if (peer.IsConnected)
        {
            state.Send(peer, new PreVote(state.Log.LastPosition, _start + (long)state.Now.TotalMilliseconds));
        }
    }

    private void LoseLeader()
    {
        state.LeaderHeardAt = null;
        WaitFor(ClosedPatience);
    }

    private void LoseVote()
    {
        state.IsCandidate = false;
        WaitFor(TimeSpan.Zero);
    }

    /// <summary>Nobody needs to be asked before that time, and a random while.</summary>
    private void WaitFor(TimeSpan patience)
    {
        _askAt = state.Now + patience + (state.Random.NextDouble() * AskPause);
        _isAsking = false;
    }
}
