using System.Net;
using KvStore.Analysis.Common;

namespace KvStore.Analysis.Bench;

/// <summary>A combination of a store and a protocol to measure. Each target is one row in the results.</summary>
/// <param name="Server">The endpoint at which the cluster's leader serves the protocol.</param>
/// <param name="CreateProtocol">Returns the protocol of a new connection.</param>
internal sealed record BenchTarget(string Name, LocalCluster Cluster, IPEndPoint Server, Func<IProtocol> CreateProtocol)
{
    /// <summary>Creates a target whose connections all share one protocol.</summary>
    public BenchTarget(string name, LocalCluster cluster, IPEndPoint server, Protocol protocol)
        : this(name, cluster, server, () => protocol)
    {
    }
}
