using System.Net;
using KvStore.Analysis.Common;

namespace KvStore.Benchmarks;

/// <summary>A combination of a store and a protocol to measure. Each target is one row in the results.</summary>
/// <param name="Server">The endpoint at which the cluster's leader serves the protocol.</param>
/// <param name="CreateProtocol">Returns the protocol of a new connection.</param>
internal sealed record BenchTarget(string Name, LocalCluster Cluster, IPEndPoint Server, Func<IProtocol> CreateProtocol)
{
    /// <summary>Creates a target for the leader's Redis listener.</summary>
    public BenchTarget(string name, LocalCluster cluster, Func<IProtocol> createProtocol)
        : this(name, cluster, cluster.RedisEndPoint, createProtocol)
    {
    }

    /// <summary>Creates a target for the leader's HTTP API. All its connections share the protocol.</summary>
    public BenchTarget(string name, LocalCluster cluster, HttpProtocol protocol)
        : this(name, cluster, cluster.Nodes[0], () => protocol)
    {
    }

    /// <summary>The endpoints over which reads are spread; null to send them to <see cref="Server"/>.</summary>
    public IReadOnlyList<IPEndPoint>? Readers { get; init; }

    /// <summary>How long the load runs before it is measured.</summary>
    public TimeSpan RampUp { get; init; }
}
