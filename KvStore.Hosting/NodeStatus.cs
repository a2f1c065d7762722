namespace KvStore.Hosting;

/// <summary>The fields of a node's response to <c>GET /replication</c> that the AppHost uses.</summary>
/// <param name="Role"><c>leader</c>, <c>follower</c> or <c>candidate</c>.</param>
/// <param name="Id">The node's ID.</param>
/// <param name="Leader">The leader's ID, or null if the node knows of no leader.</param>
/// <param name="Term">The node's current term.</param>
/// <param name="Problem">What is wrong with the node, or null if it is healthy.</param>
/// <param name="Alarms">The alarms that the node has raised.</param>
internal sealed record NodeStatus(
    string Role, string Id, string? Leader, long Term, string? Problem, IReadOnlyList<NodeStatus.Alarm>? Alarms)
{
    /// <summary>A condition that needs an operator's attention.</summary>
    /// <param name="Kind">The alarm's name, such as <c>quota</c>.</param>
    /// <param name="Message">What is wrong and what to do.</param>
    internal sealed record Alarm(string Kind, string Message);
}
