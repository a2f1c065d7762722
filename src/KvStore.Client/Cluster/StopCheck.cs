namespace KvStore.Client;

/// <summary>Decides whether a node should keep running until another one is back.</summary>
/// <remarks>
/// A node waits only if that helps. It does not if it contributes nothing, if the cluster has no quorum or never has a
/// node to spare, or if all running voters are being stopped. A node announces that it wants to stop before it checks,
/// and the others count it as gone. So of two that check at the same time, at least one sees the other.
/// </remarks>
public static class StopCheck
{
    private const string CatchingUp = "catching-up";

    /// <summary>Returns why a node should not stop yet, or null if it can.</summary>
    /// <param name="status">The status of a cluster that has a leader.</param>
    /// <param name="id">The node's ID.</param>
    public static string? FindReasonToWait(ClusterStatus status, string id) =>
        FindReasonToWait(status, id, isLeaving: IsWaitingToStop);

    /// <summary>
    /// Returns whether a node must take back its announcement, because only other announcements hold it up, and one of
    /// them goes first. Two nodes would otherwise wait for each other.
    /// </summary>
    /// <inheritdoc cref="FindReasonToWait(ClusterStatus, string)" path="/param"/>
    public static bool MustGiveWay(ClusterStatus status, string id) =>
        FindReasonToWait(status, id) is not null
        && FindReasonToWait(status, id, isLeaving: static _ => false) is null
        && status.Nodes.Any(node => node.Member.IsVoting
            && IsWaitingToStop(node)
            && string.CompareOrdinal(node.Id, id) < 0);

    private static bool IsWaitingToStop(PolledNode node) => node.Status?.IsWaitingToStop == true;

    private static string? FindReasonToWait(ClusterStatus status, string id, Func<PolledNode, bool> isLeaving)
    {
        var voters = status.Nodes.Where(node => node.Member.IsVoting).ToList();
        var majority = (voters.Count / 2) + 1;

        // With a write quorum that needs every node, any restart pauses the writes.
        var forWrites = (status.LatestReport?.WriteQuorum ?? 0) + 1;
        var needed = forWrites < voters.Count ? Math.Max(majority, forWrites) : majority;
        var isContributing = voters.Find(node => node.Id == id) is { } own
            && (IsAvailable(own) || status.GetCondition(own).State == CatchingUp);
        var others = voters.FindAll(node => node.Id != id);
        var missing = others.FindAll(node => !IsAvailable(node) || isLeaving(node));
        if (!isContributing
            || needed == voters.Count
            || others.Count - missing.Count >= needed
            || others.TrueForAll(node => status.GetRole(node) is null || isLeaving(node)))
        {
            return null;
        }

        var states = missing.Select(
            node => $"{node.Id} is {(IsAvailable(node) ? "about to stop" : status.GetCondition(node).State)}");
        return $"The cluster needs {needed} of its {voters.Count} voters, and cannot spare {id} while "
            + $"{string.Join(" and ", states)}.";

        bool IsAvailable(PolledNode node) => node.Id == status.LeaderId
            || status.GetCondition(node).State is NodeCondition.Healthy or NodeCondition.Degraded;
    }
}
