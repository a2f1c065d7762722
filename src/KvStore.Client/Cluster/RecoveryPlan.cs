namespace KvStore.Client;

/// <summary>
/// Decides from what the surviving nodes report whether a cluster may be recovered, and from which log. It is a pure
/// function of those reports. See Rule 26 in docs/replication.md.
/// </summary>
/// <param name="Source">The survivor whose log is kept.</param>
/// <param name="Request">What to send to the <see cref="Participants"/>.</param>
/// <param name="Participants">The survivors that have to move to the new cluster, the source first.</param>
/// <param name="Members">The members of the old cluster, according to the most recent log.</param>
/// <param name="Missing">The members that do not answer. They must never start again with their data.</param>
/// <param name="LeftOut">The survivors that cannot follow the source, or are no members.</param>
/// <param name="HasEnoughVoters">
/// Whether a survivor has every acknowledged write, by the members and the write quorum that the survivors know.
/// </param>
public sealed record RecoveryPlan(
    SurvivorInfo Source,
    RecoveryBody Request,
    IReadOnlyList<SurvivorInfo> Participants,
    IReadOnlyList<MemberInfo> Members,
    IReadOnlyList<MemberInfo> Missing,
    IReadOnlyList<SurvivorInfo> LeftOut,
    bool HasEnoughVoters)
{
    /// <summary>Whether the source has moved already, in an earlier run that was interrupted.</summary>
    public bool IsStarted => Source.ClusterId == Request.NewClusterId;

    /// <summary>Plans a recovery.</summary>
    /// <param name="nodes">The reports of all nodes that answer.</param>
    /// <param name="sourceId">The survivor whose log to keep; null for the most recent log.</param>
    /// <param name="newClusterId">A random ID for the new cluster.</param>
    /// <exception cref="NodeException">The cluster must not or cannot be recovered. The message says why.</exception>
    public static RecoveryPlan Create(IReadOnlyList<SurvivorInfo> nodes, string? sourceId, Guid newClusterId)
    {
        // A surviving leader comes first in its term, because its log can still grow, and even commit. Among equal
        // logs a voter's comes first, because the source becomes a voter, and a read replica is often far away.
        var withData = nodes
            .Where(node => node.LastIndex > 0)
            .OrderByDescending(node => (node.LastPosition.Term, node.IsLeader, node.LastIndex, node.IsVoter))
            .ToList();
        if (withData is not [var latest, ..])
        {
            throw new NodeException("No node that answers has any data. Restore a backup instead.");
        }

        if (withData.Find(node => node.ClusterId != latest.ClusterId) is { } other)
        {
            return Continue(latest, other, withData);
        }

        ThrowIfNotLost(nodes, latest);
        var usable = withData.FindAll(node => node.Problem is null);
        var source = sourceId is null
            ? usable.Find(node => usable.TrueForAll(node.HasCommittedEntriesOf)) ?? usable.FirstOrDefault()
            : usable.Find(node => node.Id == sourceId);
        if (source is null)
        {
            throw new NodeException(usable is []
                ? $"No node that answers can use its data. Restore a backup instead. {latest.Problem}"
                : $"{sourceId} is not among the nodes that answer and have usable data: {Join(usable)}.");
        }

        // An empty node joins whichever leader calls it.
        var followers = nodes
            .Where(node => node.Id != source.Id && node.Problem is null && source.HasCommittedEntriesOf(node))
            .Where(node => latest.Members.Any(member => member.Id == node.Id && member.Url is not null))
            .ToList();
        var others = latest.Members
            .IntersectBy(followers.Select(node => node.Id), member => member.Id)
            .Select(member => member with { Role = member.IsReadReplica ? MemberInfo.ReadReplica : MemberInfo.Voter })
            .ToList();
        var lostVoterCount = latest.Members.Count(
            member => member.IsVoting && !usable.Exists(node => node.Id == member.Id && node.IsVoter));
        return new RecoveryPlan(
            source,
            new RecoveryBody(latest.ClusterId!, $"{newClusterId}", source.Id, others is [] ? null : others),
            [source, .. followers.Where(node => node.LastIndex > 0)],
            latest.Members,
            [.. latest.Members.ExceptBy(nodes.Select(node => node.Id), member => member.Id)],
            [.. nodes.Except([source, .. followers])],
            source.LastPosition == usable[0].LastPosition && lostVoterCount <= latest.WriteQuorum);
    }

    /// <summary>Checks the names in the operator's confirmation.</summary>
    /// <param name="stoppedIds">The members that the operator knows to be stopped.</param>
    /// <param name="nodes">The reports of all nodes that answer.</param>
    /// <exception cref="NodeException">One of them runs, or is no member.</exception>
    public static void ThrowIfMisnamed(IEnumerable<string> stoppedIds, IReadOnlyList<SurvivorInfo> nodes)
    {
        var memberIds = nodes.SelectMany(node => node.Members).Select(member => member.Id).Distinct().ToList();
        foreach (var id in stoppedIds)
        {
            if (nodes.Any(node => node.Id == id))
            {
                throw new NodeException(
                    $"You have named {id} as stopped, but it is running. Stop it, or leave it out so that it takes "
                    + "part. Nothing was changed.");
            }

            if (!memberIds.Contains(id))
            {
                throw new NodeException(
                    $"You have named '{id}' as stopped, but the members are {string.Join(", ", memberIds)}. Check "
                    + "that this is the cluster that you mean. Nothing was changed.");
            }
        }
    }

    /// <summary>Checks that the operator's confirmation is complete.</summary>
    /// <param name="stoppedIds">The members that the operator knows to be stopped.</param>
    /// <exception cref="NodeException">Another member is missing too.</exception>
    public void ThrowUnlessStopped(IEnumerable<string> stoppedIds)
    {
        // It may be reopening its store as the source of an earlier run, and a second source would split the cluster.
        if (Missing.Select(member => member.Id).Except(stoppedIds).FirstOrDefault() is { } id)
        {
            throw new NodeException(
                $"{id} does not answer, but you have not named it as stopped. Wait until it answers, or make sure that "
                + "it cannot run and name it too. Nothing was changed.");
        }
    }

    private static string Join(IEnumerable<SurvivorInfo> nodes) => string.Join(", ", nodes.Select(node => node.Id));

    private static void ThrowIfNotLost(IReadOnlyList<SurvivorInfo> nodes, SurvivorInfo latest)
    {
        var voters = latest.Members.Where(member => member.IsVoting).ToList();
        var answering = voters.FindAll(member => nodes.Any(node => node.Id == member.Id && node.IsVoter));
        var hasMajority = IsMajority(member => member.Role != MemberInfo.Joining)
            && IsMajority(member => member.Role is MemberInfo.Voter or MemberInfo.Joining);
        if (hasMajority || nodes.Any(node => node.HasLeader))
        {
            throw new NodeException(
                "A majority of the voters answers, so the cluster is not lost. 'kvstore status' shows what it lacks, "
                + "and 'kvstore member remove' removes a node that is gone."
                + (latest.FormerClusterIds is [] ? "" : " If you are repeating a recovery, that is complete."));
        }

        // Such a node could have a more recent log, or be the link to a majority.
        foreach (var node in nodes)
        {
            if (node.Connected.Except(nodes.Select(other => other.Id)).FirstOrDefault() is { } id)
            {
                throw new NodeException(
                    $"{id} does not answer this command, but it is running: {node.Id} is connected to it. Add an "
                    + "address that reaches it with --node, or stop it.");
            }
        }

        bool IsMajority(Func<MemberInfo, bool> isInHalf) => 2 * answering.Count(isInHalf) > voters.Count(isInHalf);
    }

    // A second recovery of the same cluster would leave two that serve.
    private static RecoveryPlan Continue(SurvivorInfo source, SurvivorInfo other, List<SurvivorInfo> nodes)
    {
        if (source.FormerClusterIds is not [.., var oldId] || other.ClusterId != oldId)
        {
            throw new NodeException(
                $"{source.Id} belongs to cluster {source.ClusterId}, but {other.Id} to {other.ClusterId}. Stop the "
                + "nodes of the cluster that you do not want.");
        }

        var old = nodes.FindAll(node => node.ClusterId == oldId);
        var followers = old.FindAll(node => node.Problem is null
            && source.HasCommittedEntriesOf(node)
            && source.Members.Any(member => member.Id == node.Id && !member.IsVoting));
        if (followers is [])
        {
            throw new NodeException(
                $"The cluster has already been recovered, and {source.Id} belongs to the new one. Stop {Join(old)}, "
                + "and start each with an empty DATA_DIR and JOIN.");
        }

        var others = source.Members
            .IntersectBy(followers.Select(node => node.Id), member => member.Id)
            .Select(member => member with { Role = member.IsReadReplica ? MemberInfo.ReadReplica : MemberInfo.Voter });
        var request = new RecoveryBody(oldId, source.ClusterId!, source.Id, [.. others]);
        return new RecoveryPlan(source, request, followers, source.Members, [], [.. old.Except(followers)], false);
    }
}
