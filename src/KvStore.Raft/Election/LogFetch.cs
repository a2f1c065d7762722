namespace KvStore.Raft;

/// <summary>
/// Lets a node that reaches a majority but has an outdated log copy the missing entries from a peer, so that it can be
/// elected (Rule 5). <see cref="PreVoting"/> sends the first request; this class handles both sides from there on.
/// </summary>
/// <remarks>
/// Fetching is safe because a log that ends in term T is a prefix of the log of T's leader, whichever node holds it.
/// The requester therefore treats fetched entries as if that leader had sent them.
/// </remarks>
internal sealed class LogFetch(RaftState state, ElectionTimer timer, Election election, SnapshotTransfer snapshots)
{
    private readonly Dictionary<Peer, FetchRequest> _pendingRequests = [];

    // A candidate keeps the log with which it has asked for votes. Other entries could change who the voters are.
    private bool MayChangeLog => state is { HasActiveLeader: false, Leader: null, IsCandidate: false };

    /// <summary>Keeps a request for the end of the step, because other messages may still change the log.</summary>
    public void HandleFetchRequest(Peer peer, FetchRequest request) => _pendingRequests[peer] = request;

    /// <summary>Responds to the requests of this step.</summary>
    public void RespondToRequests()
    {
        foreach (var (peer, request) in _pendingRequests)
        {
            Respond(peer, request);
        }

        _pendingRequests.Clear();
    }

    /// <summary>Appends fetched entries, and then either requests more or retries the pre-vote.</summary>
    public void HandleFetchResponse(Peer peer, FetchResponse response)
    {
        if (!IsStillNeeded(response.RequesterPosition) || !state.Log.LastPosition.IsOlderThan(response.LastPosition))
        {
            return;
        }

        if (!state.TryTruncate(response.FirstIndex - 1, peer.Id))
        {
            return;
        }

        OnLogReplaced(response.LastPosition.Term, peer);
        state.AppendReceived(response, lagMs: null);
        state.CommitTo(Math.Min(response.CommitIndex, state.LastIndex));
        if (state.LastIndex < response.LastPosition.Index)
        {
            var terms = state.Terms.StartsSince(state.CommitIndex);
            state.Output.SendAfterSync(peer, new FetchRequest(terms, state.LastIndex));
        }
        else
        {
            timer.ExpireNow();
        }
    }

    /// <summary>Handles a snapshot chunk from a peer that has compacted the requested entries.</summary>
    public void HandleInstallSnapshot(Peer peer, InstallSnapshot chunk)
    {
        if (chunk.ChunkNumber == 0)
        {
            // A snapshot must not make entries vanish. Their truncation fails their writes, or is refused.
            if (!IsStillNeeded(chunk.RequesterPosition!.Value) || !state.TryTruncate(chunk.MatchIndex, peer.Id))
            {
                return;
            }

            OnLogReplaced(chunk.Terms![^1].Term, peer);
        }

        if (!MayChangeLog)
        {
            return;
        }

        var isInstalled = snapshots.ReceiveChunk(peer, chunk);
        if (isInstalled)
        {
            OnLogReplaced(state.Terms.LastTerm, peer);
            timer.ExpireNow();
        }
    }

    private void Respond(Peer peer, FetchRequest request)
    {
        // A leader's snapshot does what the requester wants, and would be lost if another took its place.
        if (snapshots.IsInstalling || (state.Leader is not null && peer.Snapshot is not null))
        {
            return;
        }

        var requesterTerms = LogTerms.From(request.Terms);
        var requesterPosition = new LogPosition(requesterTerms.LastTerm, request.LastIndex);
        var matchIndex = state.Terms.FindMatchIndex(requesterTerms, state.LastIndex, request.LastIndex);
        var firstIndex = matchIndex + 1;
        if (firstIndex < state.FirstIndex)
        {
            if (!snapshots.TryResume(peer, request.Snapshot))
            {
                snapshots.StartSending(peer, requesterPosition, matchIndex);
            }
        }
        else if (firstIndex <= state.PersistedIndex)
        {
            var lastIndex = Math.Min(
                state.PersistedIndex, state.Log.LastIndexOfMessage(firstIndex, state.Options.Limits.MaxMessageBytes));
            state.Output.SendEntries(peer, new FetchResponse(
                firstIndex,
                Count: (int)(lastIndex - matchIndex),
                state.Terms.StartsBetween(firstIndex, lastIndex),
                state.Log.ConfigsBetween(firstIndex, lastIndex),
                requesterPosition,
                state.Terms.PositionAt(state.PersistedIndex)));
        }
    }

    // A response is stale if the node now has a leader or is a candidate, or if its log has changed since the request.
    private bool IsStillNeeded(LogPosition requesterPosition) =>
        MayChangeLog && requesterPosition == state.Log.LastPosition;

    // Adopts the term of the fetched log. A leader that this node still follows has to probe it again.
    private void OnLogReplaced(long lastTerm, Peer source)
    {
        if (lastTerm > state.Term)
        {
            election.AdvanceTerm(lastTerm, source.Id);
        }

        state.Follower?.RequestProbe();
    }
}
