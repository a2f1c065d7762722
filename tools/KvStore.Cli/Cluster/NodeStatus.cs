using KvStore.Client;

namespace KvStore.Cli.Cluster;

/// <summary>One member of a <see cref="ClusterStatus"/>. A value that no node could report is null.</summary>
/// <param name="Address">Where the node responded, or else the address that other nodes advertise for it.</param>
/// <param name="Responded">Whether the node itself responded. If false, the other values come from its peers.</param>
/// <param name="Role"><c>leader</c>, <c>follower</c> or <c>candidate</c>.</param>
/// <param name="State">
/// One of the constants of this type, or another follower state that the leader reports, such as <c>catching-up</c>.
/// </param>
/// <param name="LagEntries">How many of the leader's log entries are not yet visible on this follower.</param>
/// <param name="LagSeconds">The age of the oldest such entry.</param>
/// <param name="Problem">What is wrong with the node, or null if nothing is.</param>
/// <param name="Alarms">The alarms that the node has raised; null if it did not respond.</param>
/// <param name="Disk">The node's use of its disk.</param>
/// <param name="Membership"><c>voter</c>, <c>learner</c>, <c>joining</c> or <c>leaving</c>.</param>
internal sealed record NodeStatus(
    string Id,
    string Address,
    bool Responded,
    string? Role,
    string State,
    long? Term = null,
    long? LastIndex = null,
    long? CommitIndex = null,
    long? LagEntries = null,
    double? LagSeconds = null,
    string? Problem = null,
    IReadOnlyList<AlarmInfo>? Alarms = null,
    DiskInfo? Disk = null,
    string Membership = MemberInfo.Voter)
{
    public const string LeaderRole = "leader";

    public const string FollowerRole = "follower";

    public const string HealthyState = "healthy";

    /// <summary>The node takes part in the cluster normally, but has raised an alarm.</summary>
    public const string DegradedState = "degraded";

    /// <summary>The node responds, and reports a problem.</summary>
    public const string UnhealthyState = "unhealthy";

    /// <summary>A follower is connected to the node, but neither the node nor the leader responded.</summary>
    public const string ConnectedState = "connected";

    /// <summary>The leader cannot reach the node or, if the leader did not respond, no other node can.</summary>
    public const string UnreachableState = "unreachable";
}
