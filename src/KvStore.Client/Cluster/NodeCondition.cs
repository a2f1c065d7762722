namespace KvStore.Client;

/// <summary>A node's health, according to itself and its peers.</summary>
/// <param name="State">
/// One of the constants of this type, or another follower state that the leader reports, such as <c>catching-up</c>.
/// </param>
/// <param name="Problem">What is wrong with the node, or null if nothing is.</param>
public sealed record NodeCondition(string State, string? Problem = null)
{
    /// <summary>The node takes part in the cluster normally.</summary>
    public const string Healthy = "healthy";

    /// <summary>The node takes part in the cluster normally, but has raised an alarm.</summary>
    public const string Degraded = "degraded";

    /// <summary>The node responds, and reports a problem.</summary>
    public const string Unhealthy = "unhealthy";

    /// <summary>A follower is connected to the node, but neither the node nor the leader responded.</summary>
    public const string Connected = "connected";

    /// <summary>The leader cannot reach the node or, if the leader did not respond, no other node can.</summary>
    public const string Unreachable = "unreachable";
}
