using Spectre.Console;

namespace KvStore.Benchmarks;

/// <summary>Formats the results of the workloads for the console, as Markdown and as CSV.</summary>
/// <param name="systems">The systems, which must still be running, because their memory use is reported.</param>
internal sealed class WorkloadReport(string title, List<WorkloadSystem> systems, List<WorkloadResult> results)
{
    private const string MemoryTitle = "Peak resident memory of each process, in MiB";
    private const string UsageTitle = "Median latency and CPU time in µs, and bytes allocated, for each request";
    private const string GrowthTitle = "The leader's CPU time on the large input, as a multiple of that on the small";
    private const double MaxGrowthOverRedis = 3;
    private const int MaxErrorLength = 160;
    private const double EndpointTarget = 0.7;
    private const int MinConsoleWidth = 200;

    private static readonly (SystemRole Role, string Header, Func<Workload, double?> GetTarget)[] Ratios =
    [
        (SystemRole.Redis, "vs. Redis (target)", workload => workload.Target),
        (SystemRole.RedisWithWait, "vs. Redis that waits (target)", workload => workload.TargetWithWait),
        (SystemRole.Direct, "vs. direct (target)", _ => EndpointTarget),
        (SystemRole.Baseline, "vs. baseline", _ => null),
    ];

    /// <summary>Whether the results are pairs of a small and a large input.</summary>
    public bool ComparesSizes { get; init; }

    /// <summary>Prints one workload's throughput and CPU time on each system, and its errors.</summary>
    public static void PrintProgress(IAnsiConsole console, WorkloadResult result)
    {
        console.WriteLine($"{result.Workload.Title} ({result.Workload.Id})");
        foreach (var cell in result.Cells)
        {
            var details = cell.Error is { } error
                ? error[..Math.Min(error.Length, MaxErrorLength)].ReplaceLineEndings(" ")
                : $"µs of CPU per request: leader {cell.Median(round => round.Usage.LeaderCpuUs):0.0}, "
                    + $"followers {cell.Median(round => round.Usage.FollowersCpuUs):0.0}, "
                    + $"proxy {cell.Median(round => round.Usage.ProxyCpuUs ?? 0):0.0}, "
                    + $"client {cell.Median(round => round.ClientCpuUs):0.0}";
            console.WriteLine($"  {cell.System.Name,-42}{cell,10}  {details}");
        }
    }

    /// <summary>Prints the tables of throughput, usage and memory.</summary>
    public void Print(IAnsiConsole console)
    {
        console.Profile.Width = Math.Max(console.Profile.Width, MinConsoleWidth);
        foreach (var (tableTitle, rows) in GetTables())
        {
            PrintTable(console, tableTitle, rows);
        }
    }

    /// <summary>Returns the same tables as Markdown.</summary>
    public string FormatMarkdown() =>
        string.Join('\n', GetTables().Select(table => FormatMarkdownTable(table.Title, table.Rows)));

    /// <summary>Returns one line of CSV for each valid round. Latency and usage are per request.</summary>
    public string FormatCsv()
    {
        const string Header = "workload,system,round,commands_per_second,median_ms,p99_ms,"
            + "leader_cpu_us,followers_cpu_us,client_cpu_us,leader_bytes,follower_bytes,proxy_cpu_us\n";
        var lines =
            from result in results
            from cell in result.Cells
            where cell.Error is null
            from item in cell.Rounds.Index()
            let round = item.Item
            select $"{GetCsvName(result.Workload)},\"{cell.System.Name}\",{item.Index + 1},"
                + $"{round.Throughput * result.Workload.PipelineDepth:0.0},{round.MedianMs:0.000},{round.P99Ms:0.000},"
                + $"{round.Usage.LeaderCpuUs:0.0},{round.Usage.FollowersCpuUs:0.0},{round.ClientCpuUs:0.0},"
                + $"{round.Usage.LeaderBytes:0},{round.Usage.FollowerBytes:0},{round.Usage.ProxyCpuUs:0.0}\n";
        return Header + string.Concat(lines);

        string GetCsvName(Workload workload) => ComparesSizes ? $"\"{workload.Title}\"" : workload.Id;
    }

    private static double? GetRatio(WorkloadResult result, SystemRole role) =>
        result.GetThroughput(SystemRole.KvStore)
        / result.GetThroughput(role == SystemRole.Redis ? result.Workload.Reference : role);

    private static string FormatRatio(double? ratio, double? target) => (ratio, target) switch
    {
        (null, _) => "",
        (_, null) => FormatRatio(ratio.Value),
        _ => $"{FormatRatio(ratio.Value)} ({target:0.0#}) {(ratio >= target ? '✓' : '✗')}",
    };

    private static string FormatRatio(double ratio) => ratio < 0.01 ? $"{ratio:0.00000}" : $"{ratio:0.00}";

    // The first row is the header.
    private static void PrintTable(IAnsiConsole console, string title, List<string[]> rows)
    {
        var table = new Table().Border(TableBorder.Rounded);
        table.AddColumn(rows[0][0]);
        table.AddColumns([.. rows[0].Skip(1).Select(header => new TableColumn(header).RightAligned())]);
        foreach (var row in rows.Skip(1))
        {
            table.AddRow(row);
        }

        console.WriteLine(title);
        console.Write(table);
    }

    // The first row is the header.
    private static string FormatMarkdownTable(string title, List<string[]> rows)
    {
        string[] alignments = ["---", .. rows[0].Skip(1).Select(_ => "---:")];
        string[][] lines = [rows[0], alignments, .. rows.Skip(1)];
        return $"{title}:\n\n" + string.Concat(lines.Select(cells => $"| {string.Join(" | ", cells)} |\n"));
    }

    private IEnumerable<(string Title, List<string[]> Rows)> GetTables()
    {
        yield return (title, GetThroughputRows());
        yield return (UsageTitle, GetUsageRows());
        if (ComparesSizes)
        {
            yield return (GrowthTitle, GetGrowthRows());
        }

        yield return (MemoryTitle, GetMemoryRows());
    }

    // Redis's own growth stands for the complexity that it documents.
    private List<string[]> GetGrowthRows() =>
    [
        ["Workload", "KvStore", "Redis", "Grows faster"],
        .. from pair in results.Chunk(2)
           let own = pair[1].GetGrowth(pair[0], SystemRole.KvStore)
           let redis = pair[1].GetGrowth(pair[0], pair[1].Workload.Reference)
           let flag = own > MaxGrowthOverRedis * Math.Max(redis ?? double.NaN, 1) ? "✗" : ""
           select (string[])[pair[1].Workload.Title, $"{own:0.0}", $"{redis:0.0}", flag],
    ];

    private List<string[]> GetThroughputRows()
    {
        var ratios = Array.FindAll(Ratios, ratio => systems.Exists(system => system.Role == ratio.Role));
        return
        [
            ["Workload", .. systems.Select(system => system.Name), .. ratios.Select(ratio => ratio.Header)],
            .. results.Select(GetRow),
        ];

        string[] GetRow(WorkloadResult result) =>
        [
            result.Workload.Title,
            .. systems.Select(system => $"{result.Cells.Find(cell => cell.System == system)}"),
            .. ratios.Select(ratio => FormatRatio(GetRatio(result, ratio.Role), ratio.GetTarget(result.Workload))),
        ];
    }

    private List<string[]> GetUsageRows()
    {
        List<string[]> rows =
        [
            [
                "Workload", "System", "Latency", "Proxy", "in the kernel", "Leader", "Follower", "vs. Redis replica",
                "Leader, bytes", "Follower, bytes",
            ],
        ];
        foreach (var result in results)
        {
            var replicaUs = GetFollowerCpuUs(result.Cells.Find(cell => cell.System.Role == SystemRole.Redis));
            rows.AddRange(result.Cells.Where(cell => cell.Error is null).Select(cell => (string[])
            [
                result.Workload.Title,
                cell.System.Name,
                result.Workload.Kind is WorkloadKind.Commands or WorkloadKind.Http
                    ? $"{cell.Median(round => 1000 * round.MedianMs):N0}"
                    : "",
                $"{GetMedian(cell, usage => usage.ProxyCpuUs):0.0}",
                $"{GetMedian(cell, usage => usage.ProxyKernelUs):0.0}",
                $"{cell.Median(round => round.Usage.LeaderCpuUs):0.0}",
                $"{GetFollowerCpuUs(cell):0.0}",
                replicaUs > 0 ? $"{GetFollowerCpuUs(cell) / replicaUs:0.00}" : "",
                $"{GetMedian(cell, usage => usage.LeaderBytes):N0}",
                $"{GetMedian(cell, usage => usage.FollowerBytes):N0}",
            ]));
        }

        return rows;

        static double? GetFollowerCpuUs(WorkloadCell? cell) =>
            cell?.System.Cluster.Store.Processes.Count is > 1 and var count
                ? cell.Median(round => round.Usage.FollowersCpuUs) / (count - 1)
                : null;

        static double? GetMedian(WorkloadCell cell, Func<ResourceUsage, double?> select) =>
            select(cell.Rounds[0].Usage) is null ? null : cell.Median(round => select(round.Usage) ?? 0);
    }

    private List<string[]> GetMemoryRows()
    {
        List<string[]> rows = [["System", "Leader", "Followers"]];
        foreach (var cluster in systems.Select(system => system.Cluster.Store).Union(systems.Select(s => s.Cluster)))
        {
            var peaks = cluster.Processes
                .Select(process => process.GetPeakMemoryBytes() is { } bytes ? $"{bytes >> 20}" : "exited")
                .ToList();
            rows.Add([cluster.Name, peaks[0], string.Join(", ", peaks.Skip(1))]);
        }

        return rows;
    }
}
