namespace KvStore.Raft;

/// <summary>
/// Decides, for the leader of one term, whether its damaged followers may discard their stores (Rule 20). A discarded
/// store loses its vote, so a cluster that discards too many could never elect a leader again.
/// </summary>
/// <remarks>
/// Grants need no log entry. A follower accepts one only in its current term, so a store that has responded to a later
/// leader is not discarded on an earlier leader's grant. Within a term, a store with a grant never counts as healthy
/// again. The voters that the last grant counted therefore all keep their stores.
/// </remarks>
internal sealed class RebuildGrants(RaftState state)
{
    private readonly HashSet<string> _grantedStoreIds = [];

    /// <summary>Sends a grant to each damaged follower if an election quorum of healthy voters is active.</summary>
    public void Send(Progress[] followers)
    {
        Invariant.Check(
            state.Leader is { HasCommittedInTerm: true },
            $"Durability: rebuilds would be granted before an entry of term {state.Term} is committed.");

        // The leader's own store must be healthy, because the new stores are copied from it. While a membership change
        // is uncommitted, it is not known which quorum the next election needs.
        if (state.IsDamaged || state.Roster.HasUncommittedChange || !Array.Exists(followers, NeedsGrant))
        {
            return;
        }

        var healthy = Array.FindAll(followers, follower => follower.IsVoter && IsHealthy(follower));
        if (!state.Quorum.CanElect(healthy.Select(follower => follower.Peer)))
        {
            return;
        }

        foreach (var follower in followers.Where(NeedsGrant))
        {
            if (_grantedStoreIds.Add(follower.StoreId))
            {
                state.Output.Emit(new RaftEvent.RebuildGranted(follower.Peer.Id, healthy.Length + 1));
            }

            state.Output.Send(follower.Peer, new RebuildGrant(follower.StoreId));
        }
    }

    /// <summary>Returns whether a follower is active, knows that its store is listed, and will keep it.</summary>
    public bool IsHealthy(Progress follower)
    {
        var isDamaged = follower.IsDamaged || _grantedStoreIds.Contains(follower.StoreId);

        // A store that has just been promoted does not vote until it has learned that the promotion is committed.
        return follower is { IsProbed: true, IsStoreListed: true, LastResponse: { } response }
            && state.Log.ConfigAt(response.CommitIndex)?.GetStoreId(follower.Peer.Id) == follower.StoreId
            && state.IsActive(follower.Peer)
            && !isDamaged;
    }

    // A node that has restarted before it could use its grant, and finds no damage now, must learn of the grant too.
    private bool NeedsGrant(Progress follower) =>
        follower.IsProbed && (follower.IsDamaged || _grantedStoreIds.Contains(follower.StoreId));
}
