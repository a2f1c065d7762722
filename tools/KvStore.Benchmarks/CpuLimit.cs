using KvStore.Analysis.Common;

namespace KvStore.Benchmarks;

/// <summary>
/// Limits the CPU time of processes, each in a Linux control group of its own. Dispose it after they have exited.
/// </summary>
internal sealed class CpuLimit : IDisposable
{
    private const string Root = "/sys/fs/cgroup";
    private const int PeriodUs = 100_000; // The kernel's default.

    private static readonly bool IsVersion2 = File.Exists(Path.Combine(Root, "cgroup.controllers"));

    private readonly List<string> _groups = [];

    /// <summary>Puts a process into a new group, which has no limit yet.</summary>
    /// <exception cref="AnalysisException">The group cannot be created.</exception>
    public void Add(ServerProcess process) => Change(() =>
    {
        var group = Path.Combine(Root, IsVersion2 ? "" : "cpu", $"kvstore-bench-{process.Id}");
        _groups.Add(Directory.CreateDirectory(group).FullName);
        File.WriteAllText(Path.Combine(group, "cgroup.procs"), $"{process.Id}");
    });

    /// <summary>Limits each process to a percentage of one core.</summary>
    /// <exception cref="AnalysisException">The limit cannot be set.</exception>
    public void Apply(int percent) => Change(() => _groups.ForEach(group => File.WriteAllText(
        Path.Combine(group, IsVersion2 ? "cpu.max" : "cpu.cfs_quota_us"), $"{PeriodUs * percent / 100}")));

    public void Dispose() => _groups.ForEach(Directory.Delete);

    private static void Change(Action change)
    {
        try
        {
            change();
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new AnalysisException(
                $"A CPU limit needs the cpu controller in {Root}. Run the benchmark as root. {e.Message}", e);
        }
    }
}
