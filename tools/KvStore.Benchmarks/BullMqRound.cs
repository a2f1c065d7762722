using System.ComponentModel;
using KvStore.Analysis.Common;

namespace KvStore.Benchmarks;

/// <summary>Runs one round of a BullMQ workload in Node.js. A request is a job that is added and completed.</summary>
internal static class BullMqRound
{
    public const int JobCount = 10_000;

    private static readonly TimeSpan Timeout = TimeSpan.FromMinutes(5);

    /// <summary>Returns the throughput, and the latency of adding a job, without any CPU times.</summary>
    /// <param name="mode">The last argument of bullmq.js.</param>
    /// <param name="nodeModules">The directory that has the packages <c>bullmq</c> and <c>ioredis</c>.</param>
    /// <param name="jobCount">The number of jobs.</param>
    /// <param name="hashTag">The hash tag of the queue's keys, with its braces, or empty for none.</param>
    /// <exception cref="AnalysisException">Node.js is missing, or the script has failed or taken too long.</exception>
    public static async Task<Measurement> RunAsync(
        int port,
        string mode,
        string nodeModules,
        CancellationToken cancellationToken,
        int jobCount = JobCount,
        string hashTag = "")
    {
        var script = Path.Combine(AppContext.BaseDirectory, "bullmq.js");
        var startInfo = new ProcessStartInfo("node", [script, $"{port}", $"{jobCount}", hashTag, mode])
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
            Environment = { ["NODE_PATH"] = Path.GetFullPath(nodeModules) },
        };
        var output = await RunAsync(startInfo, cancellationToken);
        var figures = Array.ConvertAll(output.Split(' '), text => double.Parse(text, CultureInfo.InvariantCulture));
        var latency = SampleStatistics.Compute(figures.Skip(1));
        return new Measurement(jobCount, jobCount / figures[0], latency.Median, latency.P99);
    }

    private static async Task<string> RunAsync(ProcessStartInfo startInfo, CancellationToken cancellationToken)
    {
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        timeout.CancelAfter(Timeout);
        try
        {
            var result = await Process.RunAndCaptureTextAsync(startInfo, timeout.Token);
            return result.ExitStatus.ExitCode == 0
                ? result.StandardOutput
                : throw new AnalysisException($"BullMQ failed. {result.StandardError}");
        }
        catch (OperationCanceledException e) when (!cancellationToken.IsCancellationRequested)
        {
            throw new AnalysisException($"BullMQ failed. It took over {Timeout.TotalSeconds} s.", e);
        }
        catch (Win32Exception e)
        {
            throw new AnalysisException("The BullMQ workloads need Node.js, but 'node' is not on the PATH.", e);
        }
    }
}
