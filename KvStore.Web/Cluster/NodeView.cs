namespace KvStore.Web.Cluster;

/// <summary>The result of the latest poll of one node.</summary>
/// <param name="Index">The node's position in <c>NODES</c>, which also selects its color on the page.</param>
/// <param name="Name">The node's ID.</param>
/// <param name="Address">The URL at which this process reaches the node.</param>
/// <param name="Status">The status that the node reported, or null if it is unreachable.</param>
/// <param name="Writes">The node's write statistics, or null unless it is a leader.</param>
/// <param name="Error">Why the poll failed, or null if it succeeded.</param>
public sealed record NodeView(
    int Index,
    string Name,
    Uri Address,
    ReplicationInfo? Status = null,
    WriteStatisticsInfo? Writes = null,
    string? Error = null)
{
    /// <summary>Whether the node reports itself as leader. This is also true of a stale leader.</summary>
    public bool IsLeader => Status?.Role == "leader";
}
