namespace KvStore.Raft;

/// <summary>Decides when a node gives up on its leader and sends the next round of pre-votes (Rules 2 and 4).</summary>
internal sealed class ElectionTimer(RaftState state)
{
    /// <summary>Replaces the longer election timeout when no leader is known or connected.</summary>
    public static readonly TimeSpan NoLeaderTimeout = RaftTimeouts.Min;

    // A peer that can never win keeps sending pre-votes, so what it can cost this node is bounded.
    private bool _hasPostponedRound;
    private bool _hasConceded; // Since the last timeout began.
    private LeaderChange? _leaderLoss;

    /// <summary>The time between pre-vote rounds, and also the maximum jitter that is added to a timeout.</summary>
    public TimeSpan PreVoteInterval => state.Timeouts.Heartbeat;

    /// <summary>When the next round of pre-votes is due; null until the first timeout is scheduled.</summary>
    public TimeSpan? NextPreVoteAt { get; private set; }

    /// <summary>Whether the timeout has elapsed without a leader, so that enough pre-votes start a campaign.</summary>
    public bool IsPreCandidate { get; set; }

    /// <summary>Why this node has given up on its last leader; null if it has not, or has had none.</summary>
    public LeaderChange? LeaderLoss => state is { LastLeaderContactAt: not null, HasActiveLeader: false }
        ? new(LeaderChangeReason.Silent, $"{state.Follower!.Leader.Id} sent nothing for an election timeout")
        : _leaderLoss;

    /// <summary>Forgets the loss that this node's election has made up for.</summary>
    public void OnElected() => _leaderLoss = null;

    /// <summary>Restarts the timeout after a message from the current term's leader.</summary>
    /// <param name="hasMajority">
    /// Whether the leader is in contact with a majority. If not, this node treats it as absent (Rule 4).
    /// </param>
    public void OnLeaderContact(bool hasMajority)
    {
        state.IsCandidate = false;
        if (hasMajority)
        {
            state.LastLeaderContactAt = state.Now;
            _leaderLoss = null;
            IsPreCandidate = false;

            // The preferred leader keeps sending pre-votes, to find out whether it could reach a majority as leader.
            if (!state.IsPreferredLeader)
            {
                Reset(state.Timeouts.Election);
            }
            else if (NextPreVoteAt > state.Now + PreVoteInterval)
            {
                ExpireNow(); // This node has just become the preferred leader.
            }
        }
        else if (state.LastLeaderContactAt is not null)
        {
            GiveUpOnLeader(new(LeaderChangeReason.NoMajority, $"{state.Follower!.Leader.Id} lacked a majority"));
        }
    }

    /// <summary>Treats a connected leader as absent until its next heartbeat, and starts a round soon.</summary>
    public void GiveUpOnLeader(LeaderChange reason)
    {
        _leaderLoss = reason;
        state.LastLeaderContactAt = null;
        Reset(TimeSpan.Zero);
    }

    /// <summary>Starts the shorter timeout, because the leader has disconnected or its term is over.</summary>
    public void OnLeaderLost(LeaderChange? reason)
    {
        _leaderLoss = reason;
        state.LastLeaderContactAt = null;
        Reset(NoLeaderTimeout);
    }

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
        NextPreVoteAt += duration;
    }

    /// <summary>Schedules the round after the one that starts now.</summary>
    public void OnRoundStarted()
    {
        NextPreVoteAt = state.Now + PreVoteInterval;
        _hasPostponedRound = false;
    }

    /// <summary>Gives way to a peer that has this node's pre-vote, so that the two do not split the vote.</summary>
    /// <remarks>
    /// The peer's campaign arrives only after a round trip and an fsync. A round that is due meanwhile starts later.
    /// </remarks>
    /// <param name="winsTie">Whether the peer goes first if both have already started a round.</param>
    public void OnPreVoteGranted(bool winsTie)
    {
        var headStart = PreVoteInterval / 4;
        if (!_hasPostponedRound && NextPreVoteAt < state.Now + headStart)
        {
            NextPreVoteAt += headStart;
            _hasPostponedRound = true;
        }

        if (!_hasConceded && IsPreCandidate && winsTie)
        {
            IsPreCandidate = false;
            _hasConceded = true;
        }
    }

    /// <summary>Makes the next round of pre-votes due at once.</summary>
    public void ExpireNow() => NextPreVoteAt = state.Now;

    /// <summary>Schedules the next round after a timeout plus jitter, and ends the current one.</summary>
    public void Reset(TimeSpan timeout)
    {
        var jitter = state.Random.NextDouble() * PreVoteInterval;
        NextPreVoteAt = state.Now + timeout + jitter;
        IsPreCandidate = false;
        _hasPostponedRound = false;
        _hasConceded = false;
    }
}
