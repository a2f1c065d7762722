using System.Text.Json.Serialization;
using Aspire.Hosting.ApplicationModel;

namespace KvStore.Hosting;

/// <summary>The fields of a node's response to <c>GET /replication</c> that the AppHost uses.</summary>
/// <param name="Role"><c>leader</c>, <c>follower</c> or <c>candidate</c>.</param>
/// <param name="Id">The node's ID.</param>
/// <param name="Leader">The leader's ID, or null if the node knows of no leader.</param>
/// <param name="Term">The node's current term.</param>
/// <param name="ClusterId">The ID of the cluster whose data the node has, or null if its store is empty.</param>
/// <param name="WriteQuorum">How many followers must acknowledge a write, or null if the node does not know.</param>
/// <param name="Problem">What is wrong with the node, or null if it is healthy.</param>
/// <param name="Alarms">The alarms that the node has raised.</param>
/// <param name="Members">The members in the node's latest configuration.</param>
internal sealed record NodeStatus(
    string Role,
    string Id,
    string? Leader,
    long Term,
    string? ClusterId,
    int? WriteQuorum,
    string? Problem,
    IReadOnlyList<NodeStatus.Alarm>? Alarms,
    IReadOnlyList<NodeStatus.Member>? Members)
{
    /// <summary>The address at which the node gave this response.</summary>
    [JsonIgnore]
    public IValueProvider Address { get; init; } = ReferenceExpression.Empty;

    /// <summary>A condition that needs an operator's attention.</summary>
    /// <param name="Kind">The alarm's name, such as <c>quota</c>.</param>
    /// <param name="Message">What is wrong and what to do.</param>
    internal sealed record Alarm(string Kind, string Message);

    /// <summary>A member of the cluster.</summary>
    /// <param name="Id">The member's ID.</param>
    /// <param name="Url">The address at which peers reach the member, or null if it is not recorded yet.</param>
    /// <param name="Role"><c>voter</c>, <c>learner</c>, <c>joining</c> or <c>leaving</c>.</param>
    internal sealed record Member(string Id, string? Url, string Role);
}
