namespace KvStore.Client;

/// <summary>Changes a cluster's members and write quorum until they match a <see cref="MembershipGoal"/>.</summary>
/// <remarks>
/// The order keeps the cluster available: add, wait for the promotions, remove one member at a time, and only then
/// raise the write quorum. The reconciler keeps no state, so running it again continues an interrupted change.
/// </remarks>
/// <param name="cluster">Finds the leader, and repeats each request through failovers.</param>
/// <param name="report">Receives a sentence for each change that has been made.</param>
public sealed class MembershipReconciler(ClusterClient cluster, Action<string> report)
{
    /// <summary>Called before the wait for the promotions, which takes as long as copying the data.</summary>
    public Action? OnCatchingUp { get; init; }

    /// <summary>Makes the changes, and returns the members once the removed nodes can be stopped.</summary>
    /// <exception cref="NodeException">The cluster refused a change. Those before it remain in effect.</exception>
    public async Task<MembersInfo> ReconcileAsync(MembershipGoal goal, CancellationToken cancellationToken)
    {
        // The default suits every size, so it comes first and needs no further steps.
        var isDefault = goal.UsesDefaultWriteQuorum && await TryResetWriteQuorumAsync(goal, cancellationToken);
        var writeQuorum = isDefault ? null : goal.WriteQuorum;

        // The changes are planned once, so that a run which is still waiting never undoes those of a later one.
        var current = await GetMembersAsync(cancellationToken);
        var staying = current.Members.Where(member => member.Role != MemberInfo.Leaving).Select(member => member.Id);
        var replicaIds = current.Members.Where(member => member.IsReadReplica).Select(member => member.Id);
        var surplus = current.Members.Where(goal.IsSurplus).Select(member => member.Id).ToList();

        // No quorum needs a read replica, and its place may be needed for a new voter.
        foreach (var id in surplus.Intersect(replicaIds).ToList())
        {
            await RemoveAsync(id);
        }

        foreach (var node in goal.Voters.ExceptBy(staying, node => node.Id))
        {
            await cluster.AddMemberAsync(node, cancellationToken);
            report($"Added {node.Id}.");
        }

        if (!goal.SkipsCatchUp)
        {
            OnCatchingUp?.Invoke();
            foreach (var node in goal.Voters.IntersectBy(replicaIds, node => node.Id))
            {
                await cluster.SetVotingAsync(node.Id, isVoting: true, cancellationToken);
                report($"Promoted {node.Id}.");
            }

            foreach (var node in goal.Voters)
            {
                await cluster.WaitForVoterAsync(node.Id, cancellationToken);
            }
        }

        while (surplus.Count > 0)
        {
            var id = ChooseNextRemoval(surplus, await cluster.WaitForLeaderAsync(cancellationToken));
            await PrepareRemovalAsync(writeQuorum, cancellationToken);
            await RemoveAsync(id);
        }

        foreach (var node in goal.ReadReplicas.ExceptBy(replicaIds, node => node.Id))
        {
            if (!staying.Contains(node.Id))
            {
                await cluster.AddReadReplicaAsync(node, cancellationToken);
                report($"Added {node.Id} as a read replica.");
            }
            else if (!goal.SkipsCatchUp) // Its vote is needed until the new voters have theirs.
            {
                await PrepareRemovalAsync(writeQuorum, cancellationToken);
                await cluster.SetVotingAsync(node.Id, isVoting: false, cancellationToken);
                report($"Demoted {node.Id}.");
            }
        }

        // A removed node may be needed for a quorum until the configuration without it is committed.
        var members = goal.SkipsCatchUp
            ? await GetMembersAsync(cancellationToken)
            : await WaitUntilStableAsync(cancellationToken);
        if (writeQuorum is > 0 and int quorum
            && (quorum != members.WriteQuorum || members.WriteQuorumIsDefault is true)
            && (quorum <= members.WriteQuorum || !goal.SkipsCatchUp))
        {
            await SetWriteQuorumAsync(members, quorum, cancellationToken);
            members = await GetMembersAsync(cancellationToken);
        }

        return members;

        async Task RemoveAsync(string id)
        {
            await cluster.RemoveMemberAsync(id, cancellationToken);
            report($"Removed {id}.");
            surplus.Remove(id);
        }
    }

    // Unreachable members go first, because the cluster refuses a removal that leaves no quorum of reachable ones. The
    // leader goes last, or it could hand leadership to a node that is about to be removed too.
    private static string ChooseNextRemoval(List<string> surplus, NodeResponse leader) =>
        surplus.MinBy(id => (id == leader.Info.Id, leader.Peers.Any(peer => peer.Id == id && peer.Connected)))!;

    // The write quorum falls in step with the voters, because any removal can be refused. With that of a smaller
    // cluster, a leader that is cut off with a few followers would acknowledge writes that it cannot commit.
    private async Task PrepareRemovalAsync(int? wanted, CancellationToken cancellationToken)
    {
        if (wanted is null)
        {
            return;
        }

        var members = await GetMembersAsync(cancellationToken);
        var followers = members.Members.Count(member => member.IsVoting) - 1;

        // Only the cluster itself changes the write quorum to 0, when it has a single voter.
        var quorum = Math.Max(Math.Max(wanted.Value, 1), followers / 2);
        if (quorum < members.WriteQuorum && members.WriteQuorumIsDefault is not true)
        {
            await SetWriteQuorumAsync(members, quorum, cancellationToken);
        }
    }

    // Returns false if the goal forbids the raise: the operator may have lowered the write quorum during an outage.
    private Task<bool> TryResetWriteQuorumAsync(MembershipGoal goal, CancellationToken cancellationToken) =>
        cluster.SendToLeaderAsync(
            async leader =>
            {
                var members = await cluster.Nodes.GetMembersAsync(leader.Address, cancellationToken);
                if (members.WriteQuorumIsDefault is true)
                {
                    return true;
                }

                var voters = members.Members.Count(member => member.IsVoting);
                if (goal.SkipsCatchUp && voters / 2 > members.WriteQuorum)
                {
                    return false;
                }

                var change = await cluster.Nodes.ResetWriteQuorumAsync(leader.Address, cancellationToken);
                report($"Changed the write quorum from {change.OldQuorum} to the default, now {change.NewQuorum}.");
                return true;
            },
            cancellationToken);

    private async Task SetWriteQuorumAsync(MembersInfo current, int quorum, CancellationToken cancellationToken)
    {
        await cluster.SendToLeaderAsync(
            leader => cluster.Nodes.SetWriteQuorumAsync(leader.Address, quorum, cancellationToken), cancellationToken);
        report($"Changed the write quorum from {current.WriteQuorum} to {quorum}.");
    }

    private Task<MembersInfo> GetMembersAsync(CancellationToken cancellationToken) =>
        cluster.SendToLeaderAsync(
            leader => cluster.Nodes.GetMembersAsync(leader.Address, cancellationToken), cancellationToken);

    private Task<MembersInfo> WaitUntilStableAsync(CancellationToken cancellationToken) => cluster.SendToLeaderAsync(
        async leader =>
        {
            var members = await cluster.Nodes.GetMembersAsync(leader.Address, cancellationToken);
            return members.Changing ? throw new NodeException("A change of members is in progress.") : members;
        },
        cancellationToken);
}
