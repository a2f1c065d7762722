using System.Net.Sockets;
using KvStore.Analysis.Common;

namespace KvStore.Benchmarks;

/// <summary>The performance of one target in one round.</summary>
/// <param name="Requests">The number of successful requests.</param>
/// <param name="Throughput">Successful requests per second.</param>
internal sealed record Measurement(long Requests, double Throughput, double MedianMs, double P99Ms)
{
    public double MaxMs { get; init; }

    public long Errors { get; init; }

    public string? FirstError { get; init; }

    /// <summary>What the store has used for each successful request.</summary>
    public ResourceUsage Usage { get; init; }

    /// <summary>This process's CPU time for each successful request, in microseconds.</summary>
    public double ClientCpuUs { get; init; }

    /// <summary>Writes each key once. Blocks the calling thread until that is done.</summary>
    /// <exception cref="AnalysisException">A connection or a write failed.</exception>
    public static void Preload(
        BenchTarget target, int connections, IEnumerable<int> keys, CancellationToken cancellationToken)
    {
        var measurement = Run(target, connections, keys, TimeSpan.MaxValue, cancellationToken, stopsOnError: true);
        if (measurement.FirstError is { } error)
        {
            throw new AnalysisException($"{target.Cluster.Name} did not accept every key. First error: {error}");
        }
    }

    /// <summary>Puts a target under load and measures it. Blocks the calling thread for the whole run.</summary>
    /// <exception cref="AnalysisException">A connection failed, or no request succeeded.</exception>
    public static Measurement Run(
        BenchTarget target,
        int connections,
        IEnumerable<int> keys,
        TimeSpan duration,
        CancellationToken cancellationToken,
        bool stopsOnError = false)
    {
        var usageBefore = ResourceUsage.Read(target.Cluster);
        var cpuBefore = Environment.CpuUsage.TotalTime;
        var load = new LoadGenerator(target.CreateProtocol)
        {
            StopsOnError = stopsOnError,
            Readers = target.Readers,
            RampUp = target.RampUp,
            OnRampedUp = () =>
            {
                usageBefore = ResourceUsage.Read(target.Cluster);
                cpuBefore = Environment.CpuUsage.TotalTime;
            },
        };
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
        return new Measurement(latency.Count, load.Throughput, latency.Median, latency.P99)
        {
            MaxMs = latency.Max,
            Errors = load.Errors,
            FirstError = load.FirstError,
            Usage = ResourceUsage.Read(target.Cluster).Subtract(usageBefore, latency.Count),
            ClientCpuUs = (Environment.CpuUsage.TotalTime - cpuBefore).TotalMicroseconds / latency.Count,
        };
    }
}
