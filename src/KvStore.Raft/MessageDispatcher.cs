namespace KvStore.Raft;

/// <summary>Checks the format, cluster and term of each received message, and passes it to its handler.</summary>
internal sealed class MessageDispatcher(
    RaftState state,
    Membership membership,
    ElectionTimer timer,
    PreVoting preVoting,
    Election election,
    SnapshotTransfer snapshots,
    LogFetch logFetch)
{
    /// <inheritdoc cref="RaftNode.Step"/>
    public void Step(string from, Message message)
    {
        if (state.Roster.Find(from) is not { } peer || peer.Format < state.Format)
        {
            return; // Rule 16: a peer that cannot read the cluster's format is ignored.
        }

        if (state.Output.NewStoreId is not null)
        {
            return; // The node has given up its vote, but would act as a voter until the new ID is persisted.
        }

        // Rule 4: a peer is of no use to the leader if it refuses the cluster, or if it sends these requests because it
        // does not receive the leader's messages. An empty node adopts the cluster ID before it responds to a probe.
        if (state.Leader is null || (message is not (PreVote or FetchRequest) && message.ClusterId == state.ClusterId))
        {
            peer.LastContactAt = state.Now;
        }

        peer.StoreId = message.StoreId;
        peer.CommitIndex = message.CommitIndex;
        if (membership.Admit(peer, message) && (IsExemptFromTermCheck(message) || CheckTerm(peer, message)))
        {
            state.ObservePeerCommit(message.ClusterId == state.ClusterId ? message.CommitIndex : 0);
            state.Follower?.ObserveTerm(peer, message.Term);
            Dispatch(peer, message);
        }
    }

    // Pre-vote and log fetch work across terms, so that a node that cannot be elected never deposes a leader.
    private static bool IsExemptFromTermCheck(Message message) => message
        is PreVote or PreVoteResponse or FetchRequest or FetchResponse or SnapshotResponse or NotMember
        or InstallSnapshot { RequesterPosition: not null };

    // Rule 1: adopts a higher term and rejects a lower one. Returns whether the message belongs to the current term.
    private bool CheckTerm(Peer peer, Message message)
    {
        if (message.Term > state.Term)
        {
            election.AdvanceTerm(message.Term, peer.Id);
        }
        else if (message.Term < state.Term)
        {
            state.Output.SendAfterSync(peer, new Rejected($"The current term is {state.Term}."));
        }

        return message.Term == state.Term;
    }

    private void Dispatch(Peer peer, Message message)
    {
        switch (message)
        {
            case EntriesMessage { Count: > 0 } or InstallSnapshot when state.StoreState == StoreState.Placeholder:
                break;
            case RebuildGrant grant when grant.DamagedStoreId == state.StoreId && state.IsDamaged:
                state.MayRebuild |= state.Options.CanRebuild;
                break;
            case RebuildGrant grant when grant.DamagedStoreId == state.StoreId && IsCurrentLeader(peer):
                // A restart has cleared the damage, but the leader cannot take a grant back. A new ID voids it.
                membership.RenewStoreId(new RaftEvent.RebuildDeclined());
                break;
            case NotMember notice when IsCurrentLeader(peer) || !state.HasActiveLeader:
                OnNotMember(peer, notice);
                break;
            case PreVote request:
                preVoting.HandlePreVote(peer, request);
                break;
            case PreVoteResponse response:
                preVoting.HandlePreVoteResponse(peer, response);
                break;
            case RequestVote request:
                election.HandleRequestVote(peer, request);
                break;
            case VoteResponse response:
                if (election.HandleVoteResponse(peer, response))
                {
                    election.BecomeLeader(preVoting.EstimatePeerClocks());
                }

                break;
            case TimeoutNow request when IsCurrentLeader(peer) && state.CanCampaign && state.Clock.IsSynchronizedInTerm:
                election.Campaign(request.Change ?? LeaderChange.Unknown);
                break;
            case Probe probe:
                Follow(peer, probe.Change).HandleProbe(probe);
                break;
            case AppendEntries entries:
                Follow(peer).HandleAppendEntries(entries);
                break;
            case AppendResponse response:
                state.Leader?.Tracker.HandleAppendResponse(peer, response);
                break;
            case FetchRequest request:
                logFetch.HandleFetchRequest(peer, request);
                break;
            case FetchResponse response:
                logFetch.HandleFetchResponse(peer, response);
                break;
            case InstallSnapshot { RequesterPosition: not null } chunk:
                logFetch.HandleInstallSnapshot(peer, chunk);
                break;
            case InstallSnapshot chunk:
                Follow(peer).HandleInstallSnapshot(chunk);
                break;
            case SnapshotResponse response:
                snapshots.HandleSnapshotResponse(peer, response);
                break;
            case Rejected { IsStaleStore: true } rejected
                when IsCurrentLeader(peer) && rejected.StaleStoreId == state.StoreId:
                membership.RenewStoreId(new RaftEvent.StaleStoreDetected());
                break;
        }
    }

    private bool IsCurrentLeader(Peer peer) => state.Follower?.Leader == peer;

    // A leader that was cut off while it was removed learns of its successor's term only here.
    private void OnNotMember(Peer peer, NotMember notice)
    {
        if (state.Leader is not null && notice.Term <= state.Term)
        {
            return; // The sender lags behind.
        }

        if (state.Leader is not null)
        {
            election.AdvanceTerm(notice.Term, peer.Id);
        }

        state.Roster.OnNotMember(notice.Position);
        state.IsCandidate &= !state.IsRemoved;
    }

    // Returns the follower state, creating it on the first message from the current term's leader.
    private FollowerState Follow(Peer leader, LeaderChange? change = null)
    {
        var knownLeaderId = state.Follower?.Leader.Id ?? state.Options.NodeId;
        Invariant.Check(
            state.Leader is null && (state.Follower is null || IsCurrentLeader(leader)),
            $"Election Safety: both {knownLeaderId} and {leader.Id} are leader of term {state.Term}.");
        if (state.Follower is null)
        {
            state.Follower = new FollowerState(state, leader, timer, preVoting, snapshots);
            state.Cooldowns.OnLeaderKnown();
            state.Output.Emit(new RaftEvent.LeaderDiscovered(leader.Id, state.Term, change ?? LeaderChange.Unknown));
        }

        return state.Follower;
    }
}
