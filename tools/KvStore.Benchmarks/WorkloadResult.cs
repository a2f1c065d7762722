using KvStore.Analysis.Common;

namespace KvStore.Benchmarks;

/// <summary>The measurements of one workload.</summary>
/// <param name="Cells">One item for each system that ran the workload.</param>
internal sealed record WorkloadResult(Workload Workload, List<WorkloadCell> Cells)
{
    /// <summary>Returns the median commands per second of the fastest system with a role, or null.</summary>
    public double? GetThroughput(SystemRole role) =>
        Cells.Where(cell => cell.System.Role == role).Max(cell => cell.Throughput);

    /// <summary>Returns the median CPU time of the leader of the system with a role, in µs, or null.</summary>
    public double? GetLeaderCpuUs(SystemRole role) =>
        Cells.Find(cell => cell.System.Role == role)?.Median(round => round.Usage.LeaderCpuUs);

    /// <summary>Returns the leader's CPU time as a multiple of that in another result.</summary>
    /// <returns>Null if either is unknown, or 0 because the run was shorter than a tick of the CPU clock.</returns>
    public double? GetGrowth(WorkloadResult small, SystemRole role) =>
        GetLeaderCpuUs(role) / small.GetLeaderCpuUs(role) is > 0 and < double.PositiveInfinity and var growth
            ? growth
            : null;
}

/// <summary>The measurements of one workload on one system.</summary>
internal sealed class WorkloadCell(Workload workload, WorkloadSystem system)
{
    public WorkloadSystem System => system;

    /// <summary>One measurement per round, without the warm-up.</summary>
    public List<Measurement> Rounds { get; } = [];

    /// <summary>The first error, or null if there was none. A single error invalidates all rounds.</summary>
    public string? Error { get; set; }

    /// <summary>Whether the system lacks a command that the workload needs.</summary>
    public bool IsUnsupported => Error?.Contains("-ERR unknown command", StringComparison.Ordinal) == true;

    /// <summary>Whether the system has the workload's commands, but a request failed.</summary>
    public bool HasFailed => Error is not null && !IsUnsupported;

    /// <summary>The median number of commands per second, or null after an error.</summary>
    public double? Throughput => Median(round => round.Throughput) * workload.PipelineDepth;

    /// <summary>Returns the median of a metric over the rounds, or null after an error.</summary>
    public double? Median(Func<Measurement, double> metric) =>
        Error is null ? SampleStatistics.Compute(Rounds.Select(metric)).Median : null;

    /// <summary>Returns the throughput, or the reason why there is none.</summary>
    public override string ToString() => IsUnsupported ? "n/a" : HasFailed ? "failed" : $"{Throughput:N0}";
}
