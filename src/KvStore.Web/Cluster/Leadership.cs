using KvStore.Client;

namespace KvStore.Web.Cluster;

/// <summary>Says who leads, and what the page does not know. In its texts, node names are between backticks.</summary>
internal static class Leadership
{
    /// <summary>Returns the leader, to which a change must go.</summary>
    /// <exception cref="NodeException">None answers. The message says why.</exception>
    public static PolledNode Require(ClusterStatus view) =>
        view.Leader ?? throw new NodeException($"{Describe(view).Replace('`', '\'')} Nothing was sent.");

    /// <summary>Returns whether the page has an answer from a leader that can commit.</summary>
    public static bool CanCommit(ClusterStatus view) => view.Leader is { } leader && !view.IsIsolated(leader);

    /// <summary>Returns whether the nodes that do not answer in time could include a working leader.</summary>
    public static bool IsUnknown(ClusterStatus view) => view.Leader is null && (view.LeaderId is not null
        || 2 * view.Nodes.Count(node => node is { IsSilent: true, Member.IsVoting: true }) > view.FollowerCount);

    /// <summary>Returns the page's headline.</summary>
    public static string Describe(ClusterStatus view) => view.Leader switch
    {
        { Status: { } status } leader when CanCommit(view) =>
            $"Node `{leader.Id}` is the leader in term {status.Term}, since {status.LeaderSince:HH:mm:ss} UTC.",
        { } leader => $"Writes cannot be committed: node `{leader.Id}` claims leadership, but no node follows it.",
        null when view.Find(view.LeaderId) is { } named =>
            $"Node `{named.Id}` does not answer this page, but its followers report it as the leader."
            + DescribeLastAnswer(named),
        null when IsUnknown(view) =>
            "It is unknown whether the cluster has a leader, because too few nodes answer this page."
            + DescribeLastAnswer(view.Nodes.Where(node => node.IsSilent).MinBy(node => node.SinceAnswer)!),
        null when view.Nodes.All(node => node.Status is null) => "No node is reachable.",
        null => "The cluster has no leader.",
    };

    /// <summary>Returns a sentence that starts with a space, or nothing for a node that has never answered.</summary>
    public static string DescribeLastAnswer(PolledNode node) =>
        node.SinceAnswer is { } age ? $" The last answer was {DisplayFormat.Age(age)}." : "";

    /// <summary>Returns why the preferred leader does not lead; null if it does, or there is none.</summary>
    public static string? DescribePreferred(ClusterStatus view)
    {
        if (view.Find(view.Leader?.Status!.PreferredLeader) is not { } preferred
            || view.GetProgress(preferred) is not { } progress)
        {
            return null;
        }

        var subject = $"Node `{preferred.Id}` is the preferred leader, but does not lead now.";
        return progress switch
        {
            { CooldownSeconds: { } seconds } =>
                $"{subject} It has failed to take or to hold leadership more than once, so it waits for another "
                + $"{DisplayFormat.Duration(Math.Ceiling(seconds))}. This cooldown doubles with each failure.",
            { State: NodeCondition.Healthy } =>
                $"{subject} It takes over soon after catching up, unless it is clearly slower or keeps failing.",
            _ => $"{subject} It has to be connected and caught up first.",
        };
    }
}
