namespace KvStore.Client;

/// <summary>Decides whether a node should keep running until another one is back.</summary>
/// <remarks>
/// A node waits only if that helps. It does not if it contributes nothing, if the cluster has no quorum or never has a
/// node to spare, or if all running voters are being stopped.
/// </remarks>
public static class StopCheck
{
    private const string CatchingUp = "catching-up";

    /// <summary>Returns why a node should not stop yet, or null if it can.</summary>
    /// <param name="status">The status of a cluster that has a leader.</param>
    /// <param name="id">The node's ID.</param>
    public static string? FindReasonToWait(ClusterStatus status, string id)
    {
        var voters = status.Nodes.Where(node => node.Member.IsVoting).ToList();
        var majority = (voters.Count / 2) + 1;

        // With a write quorum that needs every node, any restart pauses the writes.
        var forWrites = (status.LatestReport?.WriteQuorum ?? 0) + 1;
        var needed = forWrites < voters.Count ? Math.Max(majority, forWrites) : majority;
        var available = voters.Where(IsAvailable).ToList();
        var isContributing = voters.Find(node => node.Id == id) is { } own
            && (IsAvailable(own) || status.GetCondition(own).State == CatchingUp);
        var others = available.Where(node => node.Id != id).ToList();
        if (!isContributing
            || needed == voters.Count
            || others.Count >= needed
            || voters.TrueForAll(node => node.Id == id || IsGoing(node)))
        {
            return null;
        }

        var missing = voters.Except(available).Where(node => node.Id != id)
            .Select(node => $"{node.Id} is {status.GetCondition(node).State}");
        return $"The cluster needs {needed} of its {voters.Count} voters, and cannot spare {id} while "
            + $"{string.Join(" and ", missing)}.";

        bool IsGoing(PolledNode node) => status.GetRole(node) is null || node.Status?.IsWaitingToStop == true;

        bool IsAvailable(PolledNode node) => node.Id == status.LeaderId
            || status.GetCondition(node).State is NodeCondition.Healthy or NodeCondition.Degraded;
    }
}
