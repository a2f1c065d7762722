using System.Net.Sockets;
using KvStore.Analysis.Common;

namespace KvStore.Analysis.Bench;

/// <summary>The performance of one target in one round. CPU times are microseconds per successful request.</summary>
/// <param name="Throughput">Successful requests per second.</param>
/// <param name="FollowersCpuUs">The total for all followers.</param>
internal sealed record Measurement(
    double Throughput,
    double MedianMs,
    double P99Ms,
    long Errors,
    string? FirstError,
    double LeaderCpuUs,
    double FollowersCpuUs,
    double ClientCpuUs)
{
    /// <summary>Puts a target under load and measures it. Blocks the calling thread for the whole run.</summary>
    /// <exception cref="AnalysisException">A connection failed, or no request succeeded.</exception>
    public static Measurement Run(
        BenchTarget target,
        int connections,
        IEnumerable<int> keys,
        TimeSpan duration,
        CancellationToken cancellationToken)
    {
        var load = new LoadGenerator(target.CreateProtocol);
        var cpuBefore = GetCpuTimesUs(target.Cluster);
        try
        {
            load.Run(target.Server, connections, keys, duration, cancellationToken);
        }
        catch (SocketException e)
        {
            throw new AnalysisException($"The connection to {target.Name} at {target.Server} failed: {e.Message}", e);
        }

        cancellationToken.ThrowIfCancellationRequested();
        if (load.LatenciesMs.Count == 0)
        {
            throw new AnalysisException($"Every request to {target.Name} failed. First error: {load.FirstError}");
        }

        var latency = SampleStatistics.Compute(load.LatenciesMs);
        var cpuAfter = GetCpuTimesUs(target.Cluster);
        return new Measurement(
            Throughput: latency.Count / load.Elapsed.TotalSeconds,
            latency.Median,
            latency.P99,
            load.Errors,
            load.FirstError,
            LeaderCpuUs: (cpuAfter.Leader - cpuBefore.Leader) / latency.Count,
            FollowersCpuUs: (cpuAfter.Followers - cpuBefore.Followers) / latency.Count,
            ClientCpuUs: (cpuAfter.Client - cpuBefore.Client) / latency.Count);
    }

    private static (double Client, double Leader, double Followers) GetCpuTimesUs(LocalCluster cluster) => (
        Environment.CpuUsage.TotalTime.TotalMicroseconds,
        cluster.Processes[0].GetCpuTimeUs(),
        cluster.Processes.Skip(1).Sum(process => process.GetCpuTimeUs()));
}
