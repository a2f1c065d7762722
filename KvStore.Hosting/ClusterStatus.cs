namespace KvStore.Hosting;

/// <summary>The status of a cluster at one moment, as reported by its reachable nodes.</summary>
/// <param name="NodeCount">The number of nodes in the cluster, reachable or not.</param>
/// <param name="ReachableNodes">The status of each node that responded.</param>
internal sealed record ClusterStatus(int NodeCount, IReadOnlyList<NodeStatus> ReachableNodes)
{
    /// <summary>
    /// The leader with the highest term, or null if there is none. An isolated leader of an older term is ignored.
    /// </summary>
    public NodeStatus? Leader => ReachableNodes.Where(node => node.Role == "leader").MaxBy(node => node.Term);

    /// <summary>Returns a summary such as "Leader: follower2, term 3; 5 of 6 nodes up".</summary>
    public override string ToString()
    {
        var leadership = Leader is { } leader ? $"Leader: {leader.Id}, term {leader.Term}" : "No leader";
        var summary = $"{leadership}; {ReachableNodes.Count} of {NodeCount} nodes up";
        var alarms = ReachableNodes.SelectMany(node => node.Alarms ?? []).Select(alarm => alarm.Kind).ToHashSet();
        return alarms.Count == 0 ? summary : $"{summary}; alarms: {string.Join(", ", alarms)}";
    }
}
