using System.Net;
using KvStore.Analysis.Common;

namespace KvStore.Analysis.Bench;

/// <summary>A combination of a store and a protocol to measure. Each target is one row in the results.</summary>
/// <param name="Server">The endpoint at which the cluster's leader serves <paramref name="Protocol"/>.</param>
internal sealed record BenchTarget(string Name, LocalCluster Cluster, IPEndPoint Server, Protocol Protocol);
