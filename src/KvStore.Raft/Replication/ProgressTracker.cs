namespace KvStore.Raft;

/// <summary>
/// Keeps the leader's <see cref="Progress"/> of each follower true: a probe finds where the two logs match (Rule 8),
/// and the follower's responses advance it from there.
/// </summary>
internal sealed class ProgressTracker(
    RaftState state, LeaderState leader, Membership membership, SnapshotTransfer snapshots)
{
    private long _lastProbeNumber;

    /// <summary>Suspends replication to a follower until it has reported its match index (Rule 8).</summary>
    public void SendProbe(Peer peer)
    {
        var follower = leader.GetProgress(peer);
        follower.IsProbed = false;
        peer.Snapshot?.IsSuspended = true;
        peer.Link.ForgetInflight();
        if (!peer.IsConnected)
        {
            return;
        }

        _lastProbeNumber++;
        follower.PendingProbeNumber = _lastProbeNumber;
        follower.ProbeSentAt = state.Now;

        // Committed entries are identical on all nodes, so earlier terms need no comparison.
        var terms = state.Terms.StartsSince(peer.CommitIndex);
        var config = state.Log.ConfigAt(state.CommitIndex);
        state.Output.Send(peer, new Probe(terms, state.LastIndex, _lastProbeNumber, leader.ClaimsMajority, config)
        {
            Change = leader.Change,
        });
    }

    /// <inheritdoc cref="RaftStatus.PendingAfterIndex"/>
    public long GetPendingAfterIndex()
    {
        var index = state.CommitIndex;
        var writeQuorum = state.Settings?.WriteQuorum ?? 0;
        var heardAfter = state.Now - state.Timeouts.Inactivity; // One that merely reconnects still counts towards W.
        foreach (var follower in leader.Followers)
        {
            // Even a learner's snapshot counts, because it may replace a lost voter.
            var snapshotIndex = follower.Peer is { IsConnected: true, Role: not MemberRole.ReadReplica } peer
                ? peer.Snapshot?.Index ?? 0
                : 0;
            if (snapshotIndex > 0)
            {
                var isNeeded = leader.CountAcknowledgements(snapshotIndex, heardAfter) < writeQuorum;
                index = isNeeded ? Math.Min(index, snapshotIndex) : index;
            }
            else if (follower.MatchIndex < index
                && IsResponsiveVoter(follower)
                && CountMatches(follower.MatchIndex + 1) < writeQuorum
                && CountMatches(follower.MatchIndex) >= writeQuorum)
            {
                index = follower.MatchIndex;
            }
        }

        return index;

        bool IsResponsiveVoter(Progress follower) =>
            follower is { IsVoter: true, IsProbed: true } && state.IsActive(follower.Peer);

        int CountMatches(long matchIndex)
        {
            var count = 0;
            foreach (var follower in leader.Followers)
            {
                count += follower.MatchIndex >= matchIndex && IsResponsiveVoter(follower) ? 1 : 0;
            }

            return count;
        }
    }

    /// <summary>Updates a follower's progress, and with it the commit index.</summary>
    public void HandleAppendResponse(Peer peer, AppendResponse response)
    {
        Invariant.Check(
            response.Term == state.Term,
            $"Log Matching: an acknowledgement of term {response.Term} was let into term {state.Term}.");
        var follower = leader.GetProgress(peer);
        follower.HasResponded = true;
        follower.LedUntilMs = Math.Max(follower.LedUntilMs, response.LedUntilMs);
        var isProbeResponse =
            response.ProbeNumber > 0 && !follower.IsProbed && response.ProbeNumber == follower.PendingProbeNumber;
        if (isProbeResponse)
        {
            if (response.NeedsProbe)
            {
                // The follower's log has changed since it handled the probe, or the probe had too few terms.
                SendProbe(peer);
                return;
            }

            CompleteProbe(follower, response);
        }

        if (!follower.IsProbed)
        {
            return;
        }

        if (response.NeedsProbe || response.StoreId != follower.StoreId)
        {
            SendProbe(peer);
            return;
        }

        if (!isProbeResponse && IsOvertaken(response, follower.LastResponse!))
        {
            AdvanceVisible(follower, response); // Later responses do not repeat the entries that it lists.
            return;
        }

        if (response.LeaseRequestMs > follower.LastResponse?.LeaseRequestMs)
        {
            peer.Link.ObserveRoundTrip(state.Now - TimeSpan.FromMilliseconds(response.LeaseRequestMs));
        }

        follower.LastResponse = response;
        var nowMs = (long)state.Now.TotalMilliseconds;
        follower.WallClock = new WallClockSample(response.WallClockMs, Math.Min(response.LeaseRequestMs, nowMs), nowMs);
        AdvanceMatchIndex(follower, response.MatchIndex);
        AdvanceVisible(follower, response);
        if (response.HasGap && peer.SnapshotIndex == 0)
        {
            follower.LatestLoss = (state.Now, state.LastIndex);
            follower.Rewind();
            peer.Link.ForgetInflight();
        }
        else if (follower.LatestLoss is var (lostAt, lastIndex) && HasRecovered(follower, lostAt, lastIndex))
        {
            follower.LatestLoss = null;
        }
    }

    // Between two probes, neither number decreases on the follower.
    private static bool IsOvertaken(AppendResponse response, AppendResponse latest) =>
        response.MatchIndex < latest.MatchIndex || response.LeaseRequestMs < latest.LeaseRequestMs;

    // On a link that keeps failing, a follower can make up for each loss and still fall further behind.
    private bool HasRecovered(Progress follower, TimeSpan lostAt, long lastIndex) =>
        follower.Peer.Snapshot is { } snapshot
            ? snapshot.LastChunkSentAt - lostAt > state.Timeouts.Yield
            : leader.IsKeepingUp(follower)
                || (follower.MatchIndex >= lastIndex && state.Now - lostAt > state.Timeouts.Yield);

    private void CompleteProbe(Progress follower, AppendResponse response)
    {
        // A delayed duplicate of this response would report an outdated match index and look like a stale store.
        follower.PendingProbeNumber = 0;
        if (response.StoreId != follower.StoreId)
        {
            // Progress recorded for the follower's previous store does not apply to the new one.
            follower.StoreId = response.StoreId;
            follower.MatchIndex = 0;
            follower.Visible.Reset(0);
        }

        follower.IsStaleStore = response.MatchIndex < follower.MatchIndex;
        if (follower.IsStaleStore)
        {
            membership.UpdateVoters(leader.Followers);
            var rejection = new Rejected("The store is a stale copy.", IsStaleStore: true, follower.StoreId);
            state.Output.Send(follower.Peer, rejection);
            return;
        }

        var peer = follower.Peer;
        var hasLostChunks = peer.Snapshot is { HasStalled: true } snapshot
            && response.MatchIndex < snapshot.Index
            && (response.Snapshot?.ChunkCount ?? 0) < snapshot.NextChunkNumber;
        follower.IsProbed = true;
        follower.LatestLoss = hasLostChunks ? (state.Now, state.LastIndex) : null;
        follower.NextIndex = response.MatchIndex + 1;
        follower.CatchUpIndex = state.LastIndex;
        follower.ProbedCommitIndex = Math.Min(response.CommitIndex, response.MatchIndex);
        membership.UpdateVoters(leader.Followers);
        peer.Link.ObserveRoundTrip(state.Now - follower.ProbeSentAt);
        snapshots.TryResume(peer, response.Snapshot);
    }

    private void AdvanceMatchIndex(Progress follower, long matchIndex)
    {
        var peer = follower.Peer;
        Invariant.Check(
            matchIndex <= state.LastIndex,
            $"Log Matching: {peer.Id} reports match index {matchIndex}, but the log ends at index {state.LastIndex}.");
        if (matchIndex <= follower.MatchIndex)
        {
            return;
        }

        Invariant.Check(
            follower is { IsProbed: true, IsStaleStore: false },
            $"Durability: entry {matchIndex} would count for {peer.Id}, whose store is unprobed or stale.");
        var firstNewIndex = Math.Max(follower.MatchIndex + 1, leader.TermStartIndex);
        follower.MatchIndex = matchIndex;
        follower.NextIndex = Math.Max(follower.NextIndex, matchIndex + 1);
        if (peer.Snapshot is null)
        {
            peer.Link.OnAcknowledged(matchIndex, state.Now);
        }
        else if (matchIndex >= peer.Snapshot.Index)
        {
            peer.Snapshot = null;
            peer.Link.ForgetInflight();
            follower.CatchUpIndex = state.LastIndex;
        }

        if (firstNewIndex <= matchIndex)
        {
            state.Output.ReportProgress(peer.Id, firstNewIndex, matchIndex, isVisible: false);
        }

        leader.MaybeCommit();
    }

    private void AdvanceVisible(Progress follower, AppendResponse response)
    {
        var firstNewIndex = follower.Visible.UpTo + 1;
        follower.Visible.AddUpTo(response.VisibleIndex);
        if (firstNewIndex <= follower.Visible.UpTo)
        {
            state.Output.ReportProgress(follower.Peer.Id, firstNewIndex, follower.Visible.UpTo, isVisible: true);
        }

        foreach (var index in response.VisibleAbove ?? [])
        {
            if (follower.Visible.Add(index))
            {
                state.Output.ReportProgress(follower.Peer.Id, index, index, isVisible: true);
            }
        }
    }
}
