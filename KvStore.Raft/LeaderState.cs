namespace KvStore.Raft;

/// <summary>A node's time as leader of one term: it probes its followers, sends them the log, and commits it.</summary>
internal sealed class LeaderState(RaftState state, Membership membership, SnapshotTransfer supply)
{
    private static readonly TimeSpan AlonePatience = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan HeartbeatPause = TimeSpan.FromSeconds(1);

    // The leader before waits to hear how its last writes fare.
    private static readonly TimeSpan FirstHeartbeatPause = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan FirstHeartbeats = TimeSpan.FromSeconds(3);

    // While so many entries are on their way to a follower, others gather: one large message costs it one fsync, where
    // several small ones cost several. Higher: smaller messages.
    private const int GatherFrom = 8;

    // They gather until it has answered, or for so long. Lower: writes wait less for a follower that is far away.
    internal static readonly TimeSpan BatchingInterval = TimeSpan.FromMilliseconds(5);

    // Whom no write waits for gets entries less often. Higher: it costs less, and shows less of what is new.
    internal static readonly TimeSpan SpareFollowerInterval = TimeSpan.FromMilliseconds(10);

    private readonly Progress[] _followers = [.. state.Peers.Select(peer => new Progress(peer))];
    private readonly long _firstIndex = state.LastIndex + 1; // Of this term.
    private readonly TimeSpan _since = state.Now;
    private TimeSpan _couldCommitAt = state.Now;
    private TimeSpan _heartbeatAt = state.Now;
    private TimeSpan _gatheredAt = TimeSpan.MaxValue; // When entries that gather are sent.
    private long _probes;
    private long _round;

    public IReadOnlyList<Progress> Followers => _followers;

    public LeadershipTransfer Transfer { get; } = new(state);

    public TimeSpan NextTimer => new[] { _heartbeatAt, _gatheredAt, Transfer.NextTimer }.Min();

    /// <summary>Rule 4: whether so many nodes answer that no others could elect another leader.</summary>
    public bool HasMajority =>
        _followers.Count(follower => (follower.IsVoter || !follower.IsProbed) && MayFollow(follower.Peer)) + 1
            >= state.Quorums.Election;

    /// <summary>Rule 10: whether enough followers answer for an entry to be committed.</summary>
    public bool CanCommit =>
        _followers.Count(follower => follower.IsVoter && state.IsActive(follower.Peer)) >= state.Quorums.Commit;

    /// <summary>Connections come and go: only for so long without them is it known that nobody answers.</summary>
    public bool IsAlone => !CanCommit && state.Now - _couldCommitAt >= AlonePatience;

    /// <summary>Up to here nobody needs the log who gets what it missed, and who would else need a snapshot.</summary>
    public long? NeededAfter => _followers
        .Where(follower => follower is { IsProbed: true, IsPaused: false }
            && follower.MatchIndex < follower.CatchUpIndex && follower.MatchIndex >= state.FirstIndex - 1)
        .Min(follower => (long?)follower.MatchIndex);

    /// <summary>Rule 3: E votes have made this node the leader. Its first entry commits what came before it.</summary>
    /// <param name="clocks">What the others take the time to be.</param>
    public void Begin(IEnumerable<ClockReading> clocks)
    {
        if (!state.Clock.InitializeAsLeader(clocks.Append(state.ClockReading), state.Now))
        {
            var time = DateTimeOffset.FromUnixTimeMilliseconds(state.Clock.GetTimeMs(state.Now));
            state.Note(
                RaftEvent.ClockSet, $"No node knew the cluster's time: it goes on at {time:O}, where most clocks are");
        }

        state.ExclusionReason = null;
        state.Visibility.EndLags();
        state.Note(RaftEvent.Leading, $"This node leads term {state.Term}");
        state.NoteLeader(state.Options.NodeId);
        membership.BeginLeading();
        Array.ForEach(_followers, follower => Probe(follower.Peer));
    }

    public int AcknowledgedBy(long index)
    {
        var count = 0;
        foreach (var follower in _followers)
        {
            count += follower.Visible.Contains(index) ? 1 : 0;
        }

        return count;
    }

    public long ReadIndex()
    {
        _round++;
        Array.ForEach(Array.FindAll(_followers, follower => follower.IsProbed), Beat);
        return _round;
    }

    public bool IsTermConfirmed(long round) =>
        _followers.Count(follower => follower.IsVoter && follower.LastResponse?.Round >= round)
            >= (BugInjection.IsActive(InjectedBug.ReadIndexWithoutQuorum) ? 1 : state.Quorums.Commit);

    public void Pause(string followerId, bool isPaused)
    {
        if (Array.Find(_followers, follower => follower.Peer.Id == followerId) is { } follower)
        {
            follower.IsPaused = isPaused;
            follower.CatchUpIndex = state.LastIndex;
        }
    }

    /// <summary>Rule 8: a follower says first up to where its log is this one.</summary>
    public void Probe(Peer peer)
    {
        var follower = Of(peer);
        follower.IsProbed = false;
        peer.SnapshotIndex = 0;
        if (peer.IsConnected)
        {
            follower.ProbeSent = (++_probes, state.Now);
            var terms = state.Terms.StartsSince(peer.CommitIndex); // What is committed is the same everywhere.
            state.Send(
                peer, new Probe(terms, state.LastIndex, _probes, HasMajority, state.Log.ConfigAt(state.CommitIndex)));
        }
    }

    public void Take(Peer peer, AppendResponse response)
    {
        var follower = Of(peer);
        if (response.ProbeNumber > 0 && !follower.IsProbed && response.ProbeNumber == follower.ProbeSent.Number)
        {
            if (response.NeedsProbe)
            {
                Probe(peer); // Its log has changed since it took this one, or it has less than this node thought.
                return;
            }

            TakeProbed(follower, response);
        }

        if (!follower.IsProbed)
        {
            return;
        }

        if (response.NeedsProbe || response.StoreId != follower.StoreId)
        {
            Probe(peer);
            return;
        }

        follower.LastResponse = response;
        follower.WallOffsetMs = response.WallClockMs - (long)state.Now.TotalMilliseconds;
        AdvanceMatch(follower, response.MatchIndex);
        AdvanceVisible(follower, response);
        if (response.HasGap && peer.SnapshotIndex == 0)
        {
            follower.GoBack();
        }
    }

    /// <summary>What is new in the log leaves for the followers while the leader's own fsync runs (Rule 6).</summary>
    public void SendEntries()
    {
        _gatheredAt = TimeSpan.MaxValue;
        for (var i = 0; i < _followers.Length; i++)
        {
            var follower = _followers[i];
            var peer = _followers[i].Peer;
            while (follower is { IsProbed: true, IsPaused: false } && peer is { IsConnected: true, SnapshotIndex: 0 }
                && follower.NextIndex <= state.LastIndex && HasRoom(follower))
            {
                if (follower.NextIndex < state.FirstIndex)
                {
                    supply.BeginSnapshot(peer);
                    break;
                }

                var gatheredAt = follower.SentAt + PauseFor(i);
                // Else there is enough for a whole message.
                if (state.Now < gatheredAt && EndOfNext(follower) == state.LastIndex)
                {
                    _gatheredAt = gatheredAt < _gatheredAt ? gatheredAt : _gatheredAt;
                    break;
                }

                SendNext(follower);
            }
        }
    }

    /// <summary>
    /// Rule 9: what the leader and S voters have on disk is committed, if it is of this leader's own term. An older
    /// entry could still be cut by a node that has a newer one in its place; it is committed with the first one above
    /// it (figure 8 of the Raft paper).
    /// </summary>
    public void Commit()
    {
        var matches = Array.ConvertAll(_followers, static follower => follower.IsVoter ? follower.MatchIndex : 0);
        Array.Sort(matches);
        var quorum = state.Quorums.Commit; // 0 in a cluster of two, where both must vote.
        var index = quorum == 0 ? state.PersistedIndex : Math.Min(state.PersistedIndex, matches[^quorum]);
        if (index > state.CommitIndex
            && (state.Terms.TermAt(index) == state.Term || BugInjection.IsActive(InjectedBug.CommitsOldTermByCounting)))
        {
            state.Commit(index);
            membership.Committed(_followers);
        }
    }

    public void Tick()
    {
        _couldCommitAt = CanCommit ? state.Now : _couldCommitAt;
        if (state.Now >= _heartbeatAt)
        {
            _heartbeatAt = state.Now + (state.Now - _since < FirstHeartbeats ? FirstHeartbeatPause : HeartbeatPause);
            var offsets = _followers
                .Where(follower => state.IsActive(follower.Peer))
                .Select(follower => follower.WallOffsetMs)
                .OfType<long>();
            state.Clock.SlewTowards(
                offsets.Select(offset => offset + (long)state.Now.TotalMilliseconds).Append(state.WallMs), state.Now);
            membership.PromoteLearner(_followers, _firstIndex);
            membership.UpgradeFormat();
            Transfer.Watch();
            foreach (var follower in _followers)
            {
                if (follower.IsProbed)
                {
                    Beat(follower);
                }
                else if (state.Now - follower.ProbeSent.At >= RaftState.ResponseTimeout)
                {
                    Probe(follower.Peer); // It got lost.
                }
            }
        }

        Transfer.Tick();
    }

    // Fewer than all have elected it. The others have time to answer, or they would hear at once that nobody leads
    // them.
    private bool MayFollow(Peer peer) =>
        state.IsActive(peer) || (peer.IsConnected && state.Now - _since < RaftState.ResponseTimeout);

    private Progress Of(Peer peer) => _followers[state.Peers.IndexOf(peer)];

    private void Beat(Progress follower) => state.Send(follower.Peer, Entries(follower.NextIndex, 0, null));

    private AppendEntries Entries(long first, int count, IReadOnlyList<int>? lagMs) =>
        new(
            first,
            count,
            state.Terms.StartsBetween(first, first + count - 1),
            state.Log.ConfigsBetween(first, first + count - 1),
            lagMs)
        {
            Round = _round,
            HasMajority = HasMajority,
            ClusterTimeMs = state.Clock.GetTimeMs(state.Now),
            VisibleIndexes = Array.ConvertAll(_followers, static follower => follower.Visible.UpTo),
        };

    private void TakeProbed(Progress follower, AppendResponse response)
    {
        // The same answer, come once more and late, would look like an old copy.
        follower.ProbeSent = (0, follower.ProbeSent.At);
        if (response.StoreId != follower.StoreId)
        {
            // What the lost disk had counts for nothing.
            follower.StoreId = response.StoreId;
            follower.MatchIndex = 0;
            follower.Visible.Reset(0);
        }

        follower.IsStaleStore = response.MatchIndex < follower.MatchIndex;
        if (follower.IsStaleStore)
        {
            membership.UpdateVoters(_followers);
            state.Send(follower.Peer, new Rejected("Your disk is an old copy.", IsStaleStore: true));
            return;
        }

        follower.IsProbed = true;
        follower.NextIndex = response.MatchIndex + 1;
        follower.CatchUpIndex = state.LastIndex;
        membership.UpdateVoters(_followers);
    }

    // Between two messages to a follower.
    private TimeSpan PauseFor(int number) => IsSpare(number) ? SpareFollowerInterval
        : _followers[number].NextIndex - 1 - _followers[number].MatchIndex < GatherFrom ? TimeSpan.Zero
        : BatchingInterval;

    // Enough others have at least as much of the log. It takes the place of one that falls behind. Where lags are
    // simulated, nobody knows who will be the first.
    private bool IsSpare(int number)
    {
        var settings = state.Settings!;
        var match = _followers[number].MatchIndex;
        var ahead = 0;
        for (var i = 0; i < _followers.Length; i++)
        {
            var isAhead = _followers[i].MatchIndex > match || (_followers[i].MatchIndex == match && i < number);
            ahead += isAhead && _followers[i] is { IsProbed: true, IsVoter: true, IsPaused: false } ? 1 : 0;
        }

        return settings.MaxDelayMs == 0 && ahead >= Math.Max(settings.WriteQuorum, state.Quorums.Commit);
    }

    // Rule 12.
    private bool HasRoom(Progress follower)
    {
        var limits = state.Options.Limits;
        var log = state.Log;
        var last = follower.NextIndex - 1;
        return log.BytesBetween(follower.MatchIndex, last) < limits.MaxInflightBytes
            && log.BytesBetween(follower.Visible.UpTo, last) < limits.MaxPendingBytes
            && last - follower.Visible.UpTo < limits.MaxPendingEntries;
    }

    private long EndOfNext(Progress follower) =>
        state.Log.LastIndexOfMessage(follower.NextIndex, state.Options.Limits.MaxMessageBytes);

    private void SendNext(Progress follower)
    {
        var first = follower.NextIndex;
        var last = EndOfNext(follower);
        var settings = state.Settings!;
        var lagMs = settings.MaxDelayMs > 0 && last > follower.CatchUpIndex ? new int[last - first + 1] : null;
        for (var index = Math.Max(first, follower.CatchUpIndex + 1); lagMs is not null && index <= last; index++)
        {
            lagMs[index - first] = state.Random.Next(settings.MinDelayMs, settings.MaxDelayMs + 1);
        }

        follower.NextIndex = last + 1;
        follower.SentAt = state.Now;
        state.Send(follower.Peer, Entries(first, (int)(last - first + 1), lagMs));
    }

    private void AdvanceMatch(Progress follower, long match)
    {
        Invariant.Check(
            match <= state.LastIndex,
            $"SAME LOG: {follower.Peer.Id} has entry {match} of a log that ends at {state.LastIndex}.");
        if (match <= follower.MatchIndex)
        {
            return;
        }

        var first = Math.Max(follower.MatchIndex + 1, _firstIndex);
        (follower.MatchIndex, follower.NextIndex) = (match, Math.Max(follower.NextIndex, match + 1));
        if (follower.Peer.SnapshotIndex > 0 && match >= follower.Peer.SnapshotIndex)
        {
            follower.Peer.SnapshotIndex = 0;
            follower.CatchUpIndex = state.LastIndex;
        }

        if (first <= match)
        {
            state.Progressed(follower.Peer.Id, first, match, isVisible: false);
        }

        Commit();
    }

    private void AdvanceVisible(Progress follower, AppendResponse response)
    {
        var from = follower.Visible.UpTo + 1;
        follower.Visible.AddUpTo(response.VisibleIndex);
        if (from <= follower.Visible.UpTo)
        {
            state.Progressed(follower.Peer.Id, from, follower.Visible.UpTo, isVisible: true);
        }

        foreach (var index in response.VisibleAbove ?? [])
        {
            if (follower.Visible.Add(index))
            {
                state.Progressed(follower.Peer.Id, index, index, isVisible: true);
            }
        }
    }
}
