namespace KvStore.Raft;

/// <summary>
/// What nodes give one another beside the leader's stream of entries: a newer log to who could lead but lacks it (Rule
/// 5), and the state to who is behind the beginning of the log (Rule 12).
/// </summary>
internal sealed class SnapshotTransfer(RaftState state, Election election)
{
    // Answered at the end of the step, when the log is what it will be.
    private readonly Dictionary<Peer, FetchRequest> _fetches = [];
    private Intake? _intake;

    /// <summary>
    /// Up to here nobody needs the log who takes in a snapshot, and who would else need the next one.
    /// </summary>
    public long? NeededAfter =>
        state.Peers.Where(peer => peer.SnapshotIndex > 0).Min(peer => (long?)peer.SnapshotIndex);

    // A snapshot has come whole in this step. Until that ends, the store has no room for another one, and cannot send
    // this one.
    private bool IsReplacing => state.PersistedIndex < state.Log.AppliedIndex;

    public void Take(Peer peer, FetchRequest fetch) => _fetches[peer] = fetch;

    /// <summary>Answers who asked in this step.</summary>
    public void Tick()
    {
        foreach (var (peer, fetch) in _fetches)
        {
            Answer(peer, fetch);
        }

        _fetches.Clear();
        foreach (var peer in state.Peers)
        {
            if (peer.SnapshotIndex > 0 && state.Now - peer.SnapshotPart.MovedAt > RaftState.ResponseTimeout)
            {
                peer.SnapshotIndex = 0; // A part or its answer got lost. It begins again, with the newest state.
            }
        }
    }

    /// <summary>
    /// Takes what a newer log has as if the leader of its newest term had sent it: it is that leader's, whoever has it.
    /// </summary>
    public void Take(Peer peer, FetchResponse fetched)
    {
        if (!LacksLeaderSince(fetched.RequesterPosition)
            || !state.Log.LastPosition.IsOlderThan(fetched.LastPosition)
            || !state.TryTruncate(fetched.FirstIndex - 1, peer.Id))
        {
            return;
        }

        LeaveLeaderOf(fetched.LastPosition.Term);
        state.Append(fetched, null);
        state.Commit(Math.Min(fetched.CommitIndex, state.LastIndex));
        if (state.LastIndex < fetched.LastPosition.Index)
        {
            state.Respond(peer, new FetchRequest(state.Terms.StartsSince(state.CommitIndex), state.LastIndex));
        }
        else
        {
            election.SchedulePreVoteNow();
        }
    }

    /// <summary>Takes a part of the state of a node that was asked for its log, and has compacted it.</summary>
    public void TakeAsked(Peer peer, InstallSnapshot part)
    {
        if (part.ChunkNumber == 0
            && LacksLeaderSince(part.RequesterPosition!.Value)
            && state.TryTruncate(part.MatchIndex, peer.Id))
        {
            LeaveLeaderOf(part.Terms![^1].Term);
        }

        if (!state.HasActiveLeader && state.Leader is null && Install(peer, part))
        {
            LeaveLeaderOf(state.Terms.LastTerm);
            election.SchedulePreVoteNow();
        }
    }

    /// <summary>
    /// Sends what comes next: two parts for each that has arrived, until so many bytes are on their way as there may be
    /// of the log.
    /// </summary>
    public void Take(Peer peer, SnapshotResponse response)
    {
        var last = peer.SnapshotPart.Number;
        var limits = state.Options.Limits;
        if (peer.SnapshotIndex == 0 || response.Index != peer.SnapshotIndex || response.NextChunkNumber > last + 1)
        {
            return;
        }

        peer.SnapshotPart = (last, state.Now);
        var end = Math.Min(last + 2, response.NextChunkNumber + (limits.MaxInflightBytes / limits.MaxMessageBytes) - 1);
        for (var number = last + 1; number <= end; number++)
        {
            var asked = state.Leader is not null ? (LogPosition?)null : state.Log.LastPosition;
            Send(peer, new InstallSnapshot(response.Index, number, null, null) { RequesterPosition = asked });
        }
    }

    /// <summary>Begins to send this node's state, as it is now.</summary>
    public void BeginSnapshot(Peer peer, LogPosition? asked = null, long matchIndex = 0)
    {
        var index = peer.SnapshotIndex = state.Log.AppliedIndex;
        peer.SnapshotId = state.Random.NextInt64();
        state.Note(
            RaftEvent.SendingSnapshot,
            $"{peer.Id} gets the state at version {index}: the log does not reach back to where it is");
        var config = state.Log.ConfigAt(index) ?? state.Log.ConfigAt(state.CommitIndex);
        Send(
            peer,
            new InstallSnapshot(index, 0, state.Terms.Truncate(index).Starts, config)
            {
                RequesterPosition = asked,
                MatchIndex = matchIndex
            });
    }

    /// <summary>Takes the next part of another node's state. The last one replaces log and state at once.</summary>
    /// <returns>Whether it is in place.</returns>
    public bool Install(Peer peer, InstallSnapshot part)
    {
        // An older state does not disturb a newer one that is coming. But its sender may be gone, and the leader have
        // no newer one.
        var isNewerComing =
            part.Index < _intake?.First.Index && state.Now - _intake.MovedAt < RaftState.ResponseTimeout;
        if (part.ChunkNumber == 0 && !IsReplacing && part.Index > state.LastIndex && !isNewerComing)
        {
            _intake = new Intake(part, state.Log.LastPosition);
        }

        if (_intake is null
            || (part.Index, part.SnapshotId) != (_intake.First.Index, _intake.First.SnapshotId)
            || _intake.LogEnd != state.Log.LastPosition)
        {
            return false;
        }

        if (part.ChunkNumber == _intake.NextNumber)
        {
            _intake.NextNumber = part.ChunkNumber + 1;
            _intake.MovedAt = state.Now;
            state.PartFetchedAt = part is { RequesterPosition: not null, IsLast: false } ? state.Now : null;
            state.Change(new LogChange.InstallChunk(part));
            if (part.IsLast)
            {
                state.Log.Restore(part.Index, LogTerms.From(_intake.First.Terms!), _intake.First.Config!);
                state.Visibility.Replace(part.Index);
                state.IsHardStateDirty = true;
                state.Note(RaftEvent.SnapshotInstalled, $"The state of {peer.Id} at version {part.Index} is in place");
                _intake = null;
                return true;
            }
        }

        state.Respond(peer, new SnapshotResponse(part.Index, _intake.NextNumber));
        return false;
    }

    private void Answer(Peer peer, FetchRequest fetch)
    {
        if (IsReplacing)
        {
            return;
        }

        var asked = new LogPosition(fetch.Terms is [.., var newest] ? newest.Term : 0, fetch.LastIndex);
        var match = state.Terms.FindMatchIndex(LogTerms.From(fetch.Terms), state.LastIndex, fetch.LastIndex);
        var first = match + 1;
        var last = state.PersistedIndex;
        if (first < state.FirstIndex)
        {
            BeginSnapshot(peer, asked, match);
        }
        else if (first <= last)
        {
            var end = Math.Min(last, state.Log.LastIndexOfMessage(first, state.Options.Limits.MaxMessageBytes));
            state.Send(peer, new FetchResponse(
                first,
                (int)(end - match),
                state.Terms.StartsBetween(first, end),
                state.Log.ConfigsBetween(first, end),
                asked,
                new LogPosition(state.Terms.TermAt(last), last)));
        }
    }

    // The log is no longer that of the leader whom this node follows, who must find out anew where they match.
    private void LeaveLeaderOf(long term)
    {
        if (term > state.Term)
        {
            election.BecomeFollower(term);
        }

        state.Follower?.ForgetProbe();
    }

    private void Send(Peer peer, InstallSnapshot part)
    {
        peer.SnapshotPart = (part.ChunkNumber, state.Now);
        state.Send(peer, part with { SnapshotId = peer.SnapshotId });
    }

    private bool LacksLeaderSince(LogPosition asked) =>
        !state.HasActiveLeader && state.Leader is null && asked == state.Log.LastPosition;

    // The first part says what stands with the state. Until the last one has come, the log must stay as it was.
    private sealed record Intake(InstallSnapshot First, LogPosition LogEnd)
    {
        public int NextNumber { get; set; }

        public TimeSpan MovedAt { get; set; }
    }
}
