using System.Net;
using System.Net.Sockets;
using KvStore.Analysis.Common;

namespace KvStore.Analysis.Bench;

/// <summary>A way to a store, which is measured in turn with the others.</summary>
/// <param name="Server">Where its leader takes requests of this protocol.</param>
internal sealed record BenchTarget(string Name, LocalCluster Store, IPEndPoint Server, Protocol Protocol);

/// <summary>What a contender did in one round. CPU is in microseconds for each good answer.</summary>
internal sealed record Measurement(
    double PerSecond,
    double MedianMs,
    double P99Ms,
    long Errors,
    string? FirstError,
    double LeaderUs,
    double FollowersUs,
    double ClientUs)
{
    /// <summary>Puts load on a contender, and sees what everybody used meanwhile. It waits in system calls.</summary>
    /// <exception cref="AnalysisException">The server gives up, or nothing succeeds.</exception>
    public static Measurement Take(
        BenchTarget contender,
        int connections,
        IEnumerable<int> keys,
        TimeSpan duration,
        CancellationToken cancellationToken)
    {
        var load = new LoadGenerator(contender.Protocol);
        var before = CpuUs(contender.Store);
        try
        {
            load.Run(contender.Server, connections, keys, duration, cancellationToken);
        }
        catch (SocketException e)
        {
            throw new AnalysisException($"{contender.Name} gives up at {contender.Server}: {e.Message}", e);
        }

        cancellationToken.ThrowIfCancellationRequested();
        if (load.LatencyMs.Count == 0)
        {
            throw new AnalysisException($"{contender.Name} answers nothing but errors, the first: {load.FirstError}");
        }

        var latency = SampleStatistics.Of(load.LatencyMs);
        double[] used = [.. CpuUs(contender.Store).Zip(before, (after, start) => (after - start) / latency.Count)];
        return new(
            latency.Count / load.Elapsed.TotalSeconds, latency.Median, latency.P99, load.Errors, load.FirstError,
            LeaderUs: used[1], FollowersUs: used[2..].Sum(), ClientUs: used[0]);
    }

    // This process first, then the leader.
    private static double[] CpuUs(LocalCluster store) =>
        [Environment.CpuUsage.TotalTime.TotalMicroseconds, .. store.Processes.Select(process => process.CpuUs)];
}

/// <summary>What a contender did with a number of connections, in all rounds.</summary>
internal sealed record BenchResult(string Name, List<Measurement> Rounds)
{
    /// <summary>The median of the rounds.</summary>
    public double Median(Func<Measurement, double> of) => SampleStatistics.Of(Rounds.Select(of)).Median;
}
