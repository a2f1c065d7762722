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
    public bool HearsMajority => FreshAnswers().Count() + 1 >= state.Quorums.Election;

    /// <summary>
    /// What the others take the time to be. Each has read its clock at some moment between the question and the answer: at that which
    /// agrees best with this node's, if that knows the time. Else at the first, since the answer may have waited here.
    /// </summary>
    public IEnumerable<ClockReading> Clocks =>
        from answer in _answers.Values
        where state.Now - answer.AskedAt < 2 * RaftState.AnswerPatience // While it stands it asks no more.
        let clock = answer.Response.Clock
        let least = clock.Ms + (long)(state.Now - answer.AnsweredAt).TotalMilliseconds
        let most = clock.Ms + (long)(state.Now - answer.AskedAt).TotalMilliseconds
        select clock with { Ms = state.Clock.IsKnown ? Math.Clamp(state.Clock.At(state.Now), least, most) : most };

    public TimeSpan NextTimer => state.IsCandidate ? _voteEndsAt : _askAt ?? state.Now;

    // To ask again would have the snapshot begin anew, and a large one would never end.
    private bool IsFetching => state.Now - state.PartFetchedAt < 2 * AskPause;

    // Rule 11. Nobody else stands on a founding CONFIG alone: else one cluster could begin while its founder, whose disk was lost,
    // founds another.
    private bool IsFounder => !state.BelongsToCluster && state.Options.Nodes[0] == state.Options.NodeId;

    /// <summary>The leader of this term spoke.</summary>
    /// <param name="hasMajority">Whether a majority follows it. If not, this node looks for another at once (Rule 4).</param>
    public void HearLeader(bool hasMajority)
    {
        state.IsCandidate = false;
        if (hasMajority || Mistakes.Has(Mistake.MinorityLeaderHeard))
        {
            state.LeaderHeardAt = state.Now;
            _isAsking = false;
            if (!state.IsPreferredLeader) // Which goes on asking, to know whether it could lead.
            {
                WaitFor(RaftState.LeaderPatience);
            }
            else if (_askAt > state.Now + AskPause)
            {
                AskNow(); // It has just been named.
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
    public void BeginTerm(long term, string votedFor = "")
    {
        Invariant.Holds(term > state.Term, $"ONE LEADER: term {term} after term {state.Term}.");
        if (state.Leading is not null)
        {
            state.Note(RaftEvent.StoppedLeading, $"This node leads no more: term {term} has begun");
        }

        (state.Term, state.VotedFor, state.Leading, state.Following, state.IsUnsaved) = (term, votedFor, null, null, true);
        state.Clock.BeginTerm();
        state.IsCandidate = false;
        LoseLeader();
    }

    /// <summary>This node has what it lacked, and asks again.</summary>
    public void AskNow() => _askAt = state.Now;

    public void StoodStill(TimeSpan time)
    {
        // This machine, and not the others: what they have sent meanwhile has not been read yet.
        foreach (var peer in state.Peers)
        {
            peer.HeardAt += time;
        }

        (state.LeaderHeardAt, _askAt, _voteEndsAt) = (state.LeaderHeardAt + time, _askAt + time, _voteEndsAt + time);
        state.IsCandidate &= time < RaftState.AnswerPatience; // Another node may long have been elected.
    }

    /// <summary>There is a connection to another node now, or none any more: then a leader is not heard.</summary>
    public void Connected(Peer peer)
    {
        if (!peer.IsConnected && state.Following?.Leader == peer)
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
            _isAsking = !state.HearsLeader;
            foreach (var peer in state.Peers)
            {
                Ask(peer);
            }
        }
    }

    /// <summary>Rule 2: yes means that I hear no leader either, your log is not older than mine, and my vote would count.</summary>
    public void Take(Peer peer, PreVote ask)
    {
        var (couldVote, isOlder) = (!state.HearsLeader && state.IsVoter, IsOlderThanMine(ask.End));
        state.Send(peer, new PreVoteResponse(
            couldVote && !isOlder, couldVote && isOlder, state.Log.End, state.LastIndex > 0, ask.Number, state.ClockReading));
    }

    public void Take(Peer peer, PreVoteResponse response)
    {
        var askedAt = TimeSpan.FromMilliseconds(response.Number - _start);
        if (askedAt > state.Now || state.Now - askedAt > RaftState.AnswerPatience)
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
        var isGranted = (state.VotedFor.Length == 0 || state.VotedFor == peer.Id) && state.Leading is null && !IsOlderThanMine(request.End);
        if (isGranted && state.VotedFor.Length == 0)
        {
            (state.VotedFor, state.IsUnsaved) = (peer.Id, true);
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
        var granted = _votes.Count(vote => vote.Value is { IsGranted: true, IsLearner: false } && Votes(vote.Key, vote.Value)) + 1;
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

    /// <summary>Takes the next term and asks for votes. They are asked for when this node's own vote is on disk.</summary>
    public void Stand()
    {
        BeginTerm(Math.Max(state.Term, _highestTerm) + 1, votedFor: state.Options.NodeId);
        (state.IsCandidate, _isAsking, _voteEndsAt) = (true, false, state.Now + RaftState.AnswerPatience);
        _votes.Clear();
        state.Note(RaftEvent.Standing, $"This node stands for election in term {state.Term}");
        var founding = state.LastIndex == state.FoundingIndex ? state.Log.Configs[0].Config : null;
        foreach (var peer in state.Peers)
        {
            state.Respond(peer, new RequestVote(state.Log.End, founding));
        }
    }

    private void StandWhenPossible()
    {
        var answers = FreshAnswers().ToList();
        if (IsFounder)
        {
            // Rule 11: all must be there, or a cluster that lost its first node's disk would be founded again beside itself.
            if (answers.Count == state.Peers.Count && answers.TrueForAll(answer => !answer.Response.BelongsToCluster))
            {
                membership.Found(answers.Select(answer => new Voter(answer.Peer.Id, answer.Response.StoreId)));
                Stand();
            }

            return;
        }

        var voters = answers.FindAll(answer => Votes(answer.Peer, answer.Response));
        var granted = voters.Count(answer => answer.Response.IsGranted) + 1;
        var newer = voters.FindAll(answer => answer.Response.HasNewerLog);
        if (granted >= state.Quorums.Election)
        {
            Stand();
        }
        else if (granted + newer.Count >= state.Quorums.Election && !IsFetching && !Mistakes.Has(Mistake.NothingFetched))
        {
            // Rule 5: who could win but lacks entries fetches them first.
            var (best, _) = newer.MaxBy(answer => (answer.Response.End.Term, answer.Response.End.Index));
            state.Note(
                RaftEvent.Fetching,
                $"This node could lead, but lacks what follows version {state.LastIndex}: it gets that from {best.Id} first");
            state.Send(best, new Fetch(state.Terms.StartsSince(state.CommitIndex), state.LastIndex));
            _isAsking = false; // It goes on when they are there, or with the next round.
        }
    }

    private IEnumerable<(Peer Peer, PreVoteResponse Response)> FreshAnswers() =>
        from answer in _answers
        where state.Now - answer.Value.AskedAt < RaftState.AnswerPatience
        select (answer.Key, answer.Value.Response);

    // Compares last term, then last index (Rule 3).
    private bool IsOlderThanMine(LogPosition end) =>
        Mistakes.Has(Mistake.LongestLogWins) ? end.Index < state.LastIndex : end.IsOlderThan(state.Log.End);

    /// <summary>Rule 11: whether a disk's vote counts for this candidate. Its newest CONFIG says so, committed or not.</summary>
    private bool Votes(Peer peer, Message response) => state.Log.ConfigAt(state.LastIndex)?.StoreOf(peer.Id) == response.StoreId
        || Mistakes.Has(Mistake.WipedDiskVotes) || Mistakes.Has(Mistake.CaughtUpDiskCounts);

    private void Ask(Peer peer)
    {
        if (peer.IsConnected)
        {
            state.Send(peer, new PreVote(state.Log.End, _start + (long)state.Now.TotalMilliseconds));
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
    private void WaitFor(TimeSpan patience) => (_askAt, _isAsking) = (state.Now + patience + (state.Random.NextDouble() * AskPause), false);
}
