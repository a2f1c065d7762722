namespace KvStore.Raft;

/// <summary>Decides when a node gives up on its leader and sends the next round of pre-votes (Rules 2 and 4).</summary>
internal sealed class ElectionTimer(RaftState state)
{
    /// <summary>How long a node waits for a leader after it has started, or has entered a new term.</summary>
    public static readonly TimeSpan NoLeaderTimeout = TimeSpan.FromSeconds(1.5);

    // More failed campaigns in a row are hardly bad luck.
    private const int MaxSplitVotes = 2;

    private static readonly TimeSpan MaxPreVoteInterval = TimeSpan.FromSeconds(1);

    // A peer that can never win keeps sending pre-votes, so what it can cost this node is bounded.
    private bool _hasPostponedRound;
    private bool _hasConceded; // Since the last timeout began.
    private int _failedCampaignCount; // Since this node last knew of a leader.
    private LeaderChange? _leaderLoss;
    private TimeSpan? _leaderLostAt;

    /// <summary>The time between pre-vote rounds, and also the maximum jitter that is added to a timeout.</summary>
    /// <remarks>It follows the last leader's lease, so that a round has time to finish on slow links.</remarks>
    public TimeSpan PreVoteInterval
    {
        get;
        private set => field = TimeSpans.Min(TimeSpans.Max(value, RaftTimeouts.Heartbeat), MaxPreVoteInterval);
    } = MaxPreVoteInterval;

    /// <summary>When this node last knew of a working leader. Earlier pre-votes were about another outage.</summary>
    public TimeSpan LeaderSeenAt { get; private set; } = TimeSpan.MinValue;

    /// <summary>When this node first asked for pre-votes after that; null if it has not.</summary>
    public TimeSpan? FirstRoundAt { get; private set; }

    /// <summary>When the next round of pre-votes is due; null until the first timeout is scheduled.</summary>
    public TimeSpan? NextPreVoteAt { get; private set; }

    /// <summary>Whether the timeout has elapsed without a leader, so that enough pre-votes start a campaign.</summary>
    public bool IsPreCandidate { get; private set; }

    /// <summary>Why this node has given up on its last leader; null if it has not, or has had none.</summary>
    public LeaderChange? LeaderLoss => state is { LastLeaderContactAt: not null, HasActiveLeader: false }
        ? new(LeaderChangeReason.Silent, $"{state.Follower!.Leader.Id} sent nothing for an election timeout")
        : _leaderLoss;

    /// <summary>Forgets the loss that this node's election has made up for.</summary>
    /// <param name="campaignedAt">The start of an election that needed no pre-vote.</param>
    public ElectionTimes OnElected(TimeSpan campaignedAt)
    {
        var startedAt = FirstRoundAt ?? campaignedAt;
        var times = new ElectionTimes(TimeSpans.Min(_leaderLostAt ?? startedAt, startedAt), startedAt);
        ForgetLoss();
        return times;
    }

    /// <summary>Restarts the timeout after a message from the current term's leader.</summary>
    /// <param name="hasMajority">
    /// Whether the leader is in contact with a majority. If not, this node treats it as absent (Rule 4).
    /// </param>
    public void OnLeaderContact(bool hasMajority)
    {
        state.IsCandidate = false;
        if (hasMajority)
        {
            ForgetLoss();
            PreVoteInterval = state.Follower!.LeaseDuration;
            RestartTimeout(state.Now);
        }
        else if (state.LastLeaderContactAt is not null)
        {
            GiveUpOnLeader(new(LeaderChangeReason.NoMajority, $"{state.Follower!.Leader.Id} lacked a majority"));
        }
    }

    /// <inheritdoc cref="RaftNode.ObserveLeaderTraffic"/>
    public void OnLeaderTraffic(TimeSpan receivedAt)
    {
        if (state.Follower is not { HasLeaderSteppedDown: false } follower)
        {
            return;
        }

        // The driver's estimate of one arrival varies. Once the timeout is over, that must not restart the rounds.
        var isRecent = state.Now - receivedAt < follower.ElectionTimeout;
        if (isRecent && receivedAt > state.LastLeaderContactAt && receivedAt < LeaderSeenAt + state.Timeouts.Inactivity)
        {
            RestartTimeout(receivedAt);
        }
    }

    /// <summary>Treats the leader as absent until its next heartbeat, and starts a round in this node's turn.</summary>
    public void GiveUpOnLeader(LeaderChange reason)
    {
        _leaderLoss = reason;
        _leaderLostAt ??= state.Now;
        state.LastLeaderContactAt = null;
        EndRoundAndScheduleNext(state.Now + GetTurnDelay());
    }

    /// <summary>Gives the node that has started the next term time to win it.</summary>
    public void OnTermEnding()
    {
        _leaderLoss = LeaderLoss;
        state.LastLeaderContactAt = null;
        EndRoundAndWait(NoLeaderTimeout);
    }

    /// <summary>
    /// Renews the preferred leader's head start if most of it has passed before any election was possible. On a busy
    /// machine, nodes that start together take seconds to connect. Another would win, only to hand over again.
    /// </summary>
    public void OnFirstMajorityConnected()
    {
        var isStarting = LeaderSeenAt == TimeSpan.MinValue;
        var awaitsPreferred = state is { PreferredLeaderId.Length: > 0, IsPreferredLeader: false };
        if (isStarting && awaitsPreferred && NextPreVoteAt <= state.Now + MaxPreVoteInterval)
        {
            EndRoundAndWait(NoLeaderTimeout);
        }
    }

    /// <summary>Starts over with more jitter, because the candidates may have been too close together.</summary>
    /// <remarks>
    /// Each campaign binds its voters for <see cref="NoLeaderTimeout"/>. A node that keeps losing would bind them for
    /// ever, so it waits until they have been free for a round, in which another node can win.
    /// </remarks>
    public void OnCampaignFailed()
    {
        PreVoteInterval *= 2;
        _failedCampaignCount++;
        EndRoundAndWait(_failedCampaignCount > MaxSplitVotes ? NoLeaderTimeout + MaxPreVoteInterval : TimeSpan.Zero);
    }

    /// <summary>
    /// Postpones the timeout by a time in which this node has not run. The leader's messages may be waiting to be read,
    /// or the leader has been held up by the same cause.
    /// </summary>
    public void Postpone(TimeSpan duration)
    {
        state.LastLeaderContactAt += duration;

        // The preferred leader's rounds depose no active leader, and on a slow disk they would never be due.
        if (!state.IsPreferredLeader || state.LastLeaderContactAt is null)
        {
            NextPreVoteAt += duration;
        }
    }

    /// <summary>Schedules the round after the one that starts now.</summary>
    public void OnRoundStarted()
    {
        NextPreVoteAt = state.Now + PreVoteInterval;
        _hasPostponedRound = false;
        if (!state.HasActiveLeader)
        {
            _leaderLostAt ??= state.LastLeaderContactAt;
            FirstRoundAt ??= state.Now;
        }
        else if (state.LastLeaderContactAt + state.Follower?.ElectionTimeout is { } turnAt && turnAt < NextPreVoteAt)
        {
            NextPreVoteAt = turnAt; // The preferred leader must not miss its turn between two of its rounds.
        }
    }

    /// <summary>Lets the pre-votes of this round start a campaign, unless there is a working leader.</summary>
    public void OpenRound() => IsPreCandidate = !state.HasActiveLeader;

    /// <summary>Lets no further pre-vote of this round start a campaign.</summary>
    public void CloseRound() => IsPreCandidate = false;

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

    /// <summary>Whether a peer's turn comes before this node's: the preferred leader's first, then by ID.</summary>
    public bool GoesFirst(Peer peer)
    {
        var preferredId = state.PreferredLeaderId;
        return peer.Id == preferredId
            || (state.Options.NodeId != preferredId && string.CompareOrdinal(peer.Id, state.Options.NodeId) < 0);
    }

    /// <summary>Makes the next round of pre-votes due at once.</summary>
    public void ExpireNow() => NextPreVoteAt = state.Now;

    /// <summary>Schedules the next round after a timeout plus jitter, and ends the current one.</summary>
    public void EndRoundAndWait(TimeSpan timeout) =>
        EndRoundAndScheduleNext(state.Now + timeout + (state.Random.NextDouble() * PreVoteInterval));

    private void ForgetLoss()
    {
        LeaderSeenAt = state.Now;
        _failedCampaignCount = 0;
        _leaderLoss = null;
        _leaderLostAt = null;
        FirstRoundAt = null;
    }

    private void RestartTimeout(TimeSpan contactAt)
    {
        state.LastLeaderContactAt = contactAt;

        // The preferred leader keeps sending pre-votes, to find out whether it could reach a majority as leader.
        if (!state.IsPreferredLeader)
        {
            EndRoundAndScheduleNext(contactAt + state.Follower!.ElectionTimeout + GetTurnDelay());
        }
        else
        {
            EndRoundAndScheduleNext(NextPreVoteAt <= state.Now + PreVoteInterval ? NextPreVoteAt.Value : state.Now);
        }
    }

    // The followers lose their leader at the same moment, so they take turns. A turn is a quarter of the lease, which
    // exceeds a round trip. A random delay would have to be much longer to do as well.
    private TimeSpan GetTurnDelay()
    {
        var rank = 0;
        foreach (var peer in state.Peers)
        {
            if (peer is { IsConnected: true, Role.IsVoting: true }
                && peer != state.Follower!.Leader
                && GoesFirst(peer))
            {
                rank++;
            }
        }

        return rank * state.Follower!.LeaseDuration / 4;
    }

    private void EndRoundAndScheduleNext(TimeSpan roundAt)
    {
        NextPreVoteAt = roundAt;
        IsPreCandidate = false;
        _hasPostponedRound = false;
        _hasConceded = false;
    }
}
