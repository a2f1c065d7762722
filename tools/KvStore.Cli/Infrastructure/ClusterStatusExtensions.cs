using KvStore.Client;

namespace KvStore.Cli.Infrastructure;

/// <summary>What several commands need from a <see cref="ClusterStatus"/>.</summary>
internal static class ClusterStatusExtensions
{
    /// <exception cref="CliException">There is no leader, or it did not respond.</exception>
    public static PolledNode GetReachableLeader(this ClusterStatus status)
    {
        var leader = status.Find(status.LeaderId)
            ?? throw new CliException("The cluster has no leader. Run 'kvstore status' to see why.");
        return status.Leader ?? throw new CliException(
            $"The leader, {leader.Id}, is not reachable from this machine at {status.FormatAddress(leader)}. "
            + "Pass an address that reaches it with --node.");
    }

    /// <summary>Returns where a node responded, or else the address that other nodes advertise for it.</summary>
    public static string FormatAddress(this ClusterStatus status, PolledNode node) => node.Status is null
        ? status.FindPeerView(node)?.Address ?? node.Member.Url ?? "-"
        : node.Address.GetLeftPart(UriPartial.Authority);
}
