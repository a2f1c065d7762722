using System.Net;
using KvStore.Analysis.Common;

namespace KvStore.Benchmarks;

/// <summary>One round of a workload on one system.</summary>
/// <param name="Number">The round's number, which is 0 for the warm-up.</param>
/// <param name="Duration">How long the round lasts, unless it has a fixed number of requests.</param>
/// <param name="Seed">The seed of the round's random requests.</param>
internal sealed record WorkloadRound(WorkloadSystem System, int Number, int Connections, TimeSpan Duration, int Seed)
{
    /// <summary>
    /// Applies a load, and then waits for the followers, whose backlog would slow down the next system's measurement.
    /// </summary>
    /// <param name="keys">The key of each request. The load ends early if this sequence is exhausted.</param>
    /// <exception cref="AnalysisException">A request failed.</exception>
    public async Task<Measurement> MeasureAsync(
        IPEndPoint server,
        Func<IProtocol> createProtocol,
        IEnumerable<int> keys,
        TimeSpan duration,
        CancellationToken cancellationToken)
    {
        var target = new BenchTarget(System.Name, System.Cluster, server, createProtocol);
        var measurement = Measurement.Run(target, Connections, keys, duration, cancellationToken);
        await System.Cluster.Store.WaitForFollowersAsync(cancellationToken);
        return measurement.Errors == 0
            ? measurement
            : throw new AnalysisException(
                $"{measurement.Errors:N0} requests to {System.Name} failed. First error: {measurement.FirstError}");
    }
}
