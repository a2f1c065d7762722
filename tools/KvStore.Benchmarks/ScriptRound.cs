using KvStore.Analysis.Common;

namespace KvStore.Benchmarks;

/// <summary>Runs one round of a job queue in its interpreter. A request is a job that is added and completed.</summary>
/// <remarks>
/// A script's first arguments are the port and the number of jobs. It prints the seconds that the jobs took, without
/// its own start, and then the milliseconds that each job took to add.
/// </remarks>
internal static class ScriptRound
{
    public const int BullMqJobs = 10_000;

    private const int SidekiqJobs = 4_000;
    private const int CeleryJobs = 500;

    // The system's Python, which can import the distribution's packages.
    private const string Python = "/usr/bin/python3";

    private static readonly TimeSpan Timeout = TimeSpan.FromMinutes(5);

    /// <summary>Runs BullMQ in Node.js.</summary>
    /// <param name="mode">The last argument of bullmq.js.</param>
    /// <param name="nodeModules">The directory that has the packages <c>bullmq</c> and <c>ioredis</c>.</param>
    /// <param name="jobCount">The number of jobs.</param>
    /// <param name="hashTag">The hash tag of the queue's keys, with its braces, or empty for none.</param>
    public static Task<Measurement> RunBullMqAsync(
        int port,
        string mode,
        string nodeModules,
        CancellationToken cancellationToken,
        int jobCount = BullMqJobs,
        string hashTag = "")
    {
        var startInfo = new ProcessStartInfo("node", [Locate("bullmq.js"), $"{port}", $"{jobCount}", hashTag, mode]);
        startInfo.Environment["NODE_PATH"] = Path.GetFullPath(nodeModules);
        return RunAsync("BullMQ", startInfo, cancellationToken);
    }

    /// <summary>Runs Sidekiq in Ruby.</summary>
    public static Task<Measurement> RunSidekiqAsync(WorkloadRound round, CancellationToken cancellationToken)
    {
        string[] arguments = [Locate("sidekiq_jobs.rb"), $"{round.System.EndPoint.Port}", $"{SidekiqJobs}"];
        return RunAsync("Sidekiq", new ProcessStartInfo("ruby", arguments), cancellationToken);
    }

    /// <summary>Runs Celery in Python.</summary>
    public static Task<Measurement> RunCeleryAsync(WorkloadRound round, CancellationToken cancellationToken)
    {
        string[] arguments = [Locate("celery_tasks.py"), $"{round.System.EndPoint.Port}", $"{CeleryJobs}"];
        return RunAsync("Celery", new ProcessStartInfo(Python, arguments), cancellationToken);
    }

    private static string Locate(string script) => Path.Combine(AppContext.BaseDirectory, script);

    // Returns the throughput, and the latency of adding a job, without any CPU times.
    private static async Task<Measurement> RunAsync(
        string name, ProcessStartInfo startInfo, CancellationToken cancellationToken)
    {
        var output = await ExternalProgram.RunAsync(name, startInfo, Timeout, cancellationToken);
        var figures = Array.ConvertAll(output.Split(' '), text => double.Parse(text, CultureInfo.InvariantCulture));
        var latency = SampleStatistics.Compute(figures.Skip(1));
        return new Measurement(latency.Count, latency.Count / figures[0], latency.Median, latency.P99);
    }
}
