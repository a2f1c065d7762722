using KvStore.Client;

namespace KvStore.Web.Cluster;

/// <summary>The result of the latest poll of one node.</summary>
/// <param name="Color">Selects the node's color on the page. It stays the same while the node is a member.</param>
/// <param name="Name">The node's ID.</param>
/// <param name="Address">The URL at which this process reaches the node.</param>
/// <param name="Status">The status that the node reported, or null if it is unreachable.</param>
/// <param name="Writes">The node's write statistics, or null unless it is a leader.</param>
/// <param name="Error">Why the poll failed, or null if it succeeded.</param>
/// <param name="MemberRole"><c>voter</c>, <c>learner</c>, <c>joining</c> or <c>leaving</c>.</param>
public sealed record NodeView(
    int Color,
    string Name,
    Uri Address,
    ReplicationInfo? Status = null,
    WriteStatisticsInfo? Writes = null,
    string? Error = null,
    string MemberRole = MemberInfo.Voter)
{
    /// <summary>Whether the node reports itself as leader. This is also true of a stale leader.</summary>
    public bool IsLeader => Status?.Role == "leader";

    /// <summary>Whether the node only receives the log, and counts toward no quorum.</summary>
    public bool IsLearner => MemberRole == MemberInfo.Learner;
}
