using KvStore.Analysis.Common;
using KvStore.Benchmarks.Stores;
using Spectre.Console;

namespace KvStore.Benchmarks;

/// <summary>Runs <c>--workloads</c>: starts the stores, measures each workload, and saves the results.</summary>
internal sealed class WorkloadBenchmark(IAnsiConsole console, BenchSettings settings)
{
    /// <summary>The stores that <c>--systems</c> can name. Each one's program is its name and "-server".</summary>
    public static readonly IReadOnlyList<string> ComparisonStores = ["redis", "valkey", "garnet"];

    /// <summary>Runs the benchmark.</summary>
    /// <returns>The exit code: 1 if KvStore failed a workload, and otherwise 0, even if it missed a target.</returns>
    /// <exception cref="AnalysisException">A store did not start, or the output directory is not writable.</exception>
    public async Task<int> RunAsync(CancellationToken cancellationToken)
    {
        var basePath = OutputFiles.Prepare(settings.Output, "workloads");
        using ClusterList clusters = [];
        var systems = await StartSystemsAsync(clusters, cancellationToken);
        var results = await MeasureAsync(systems, cancellationToken);
        var title = $"Median commands per second; connections: {settings.Connections[0]}; "
            + $"rounds: {settings.Rounds} of {settings.Seconds} s";
        var report = new WorkloadReport(title, systems, results) { ComparesSizes = settings.Commands };
        report.Print(console);
        await File.WriteAllTextAsync($"{basePath}.md", report.FormatMarkdown(), cancellationToken);
        await File.WriteAllTextAsync($"{basePath}.csv", report.FormatCsv(), cancellationToken);
        console.WriteLine($"Saved {basePath}.md and {basePath}.csv");
        if (results.Exists(result => result.GetThroughput(result.Workload.Reference) is not null))
        {
            new WorkloadPlot(systems, settings.Commands).Save(title, results, $"{basePath}.png");
            console.WriteLine($"Saved {basePath}.png");
        }

        return results.TrueForAll(result => result.GetThroughput(SystemRole.KvStore) is not null) ? 0 : 1;
    }

    /// <summary>Starts KvStore, and the stores and the baseline that the options select.</summary>
    /// <param name="clusters">Receives what the caller has to dispose.</param>
    public async Task<List<WorkloadSystem>> StartSystemsAsync(ClusterList clusters, CancellationToken cancellationToken)
    {
        var systems = new List<WorkloadSystem>();
        foreach (var system in CreateSystems())
        {
            systems.Add(system);
            clusters.AddRange(new[] { system.Cluster.Store, system.Cluster }.Except(clusters).ToList());
        }

        foreach (var cluster in clusters)
        {
            console.WriteLine($"Starting {cluster.Name}");
            await cluster.StartAsync(cancellationToken);
        }

        return systems;
    }

    private async Task<List<WorkloadResult>> MeasureAsync(
        List<WorkloadSystem> systems, CancellationToken cancellationToken)
    {
        var runner = new WorkloadRunner(systems, settings);
        var workloads = settings.GetWorkloads().FindAll(workload => settings.IsSelected(workload.Id));
        var results = new SortedList<int, WorkloadResult>();

        if (settings.Commands)
        {
            var small = workloads.Chunk(2).Select(pair => pair[0]);
            await runner.WarmUpAsync([.. small.Where(CommandCatalog.CanBeMixed)], cancellationToken);
        }

        // The small inputs, which are at the even positions, go first, so that they do not meet the large ones' keys.
        foreach (var (position, workload) in workloads.Index().OrderBy(item => settings.Commands ? item.Index % 2 : 0))
        {
            if (FindReasonToSkip(workload, systems) is { } reason)
            {
                console.WriteLine($"Skipping {workload.Title}, because {reason}.");
                continue;
            }

            var result = await runner.RunAsync(workload, cancellationToken);
            WorkloadReport.PrintProgress(console, result);
            results.Add(position, result);
        }

        return [.. results.Values];
    }

    private string? FindReasonToSkip(Workload workload, List<WorkloadSystem> systems) => workload.Kind switch
    {
        WorkloadKind.Http when !settings.Alone && !systems.Exists(system => system.Role == SystemRole.Etcd) =>
            "etcd is not on the PATH",
        WorkloadKind.Transfer when !systems[0].Runs(workload) => ExternalProgram.ToolIsMissing,
        _ => null,
    };

    private IEnumerable<WorkloadSystem> CreateSystems()
    {
        var kvStore = new KvStoreCluster(maxDelayMs: 0, settings.Followers) { CacheSizeMb = settings.CacheSizeMb };
        var proxy = new KvStoreProxy(kvStore);
        yield return new(SystemRole.KvStore, proxy);
        if (settings.Commands)
        {
            yield return new(SystemRole.Reader, proxy);
        }

        if (settings.Direct)
        {
            yield return new(SystemRole.Direct, kvStore);
        }

        if (settings.Baseline is not null)
        {
            var baseline = new KvStoreCluster(maxDelayMs: 0, settings.Followers, "Baseline")
            {
                BuildDirectory = settings.Baseline,
                CacheSizeMb = settings.CacheSizeMb,
            };
            yield return new(SystemRole.Baseline, new KvStoreProxy(baseline));
        }

        var names = new HashSet<string>();
        foreach (var store in settings.Alone ? [] : settings.Systems?.Split(',') ?? ComparisonStores)
        {
            var program = $"{store}-server";
            var name = ServerProcess.GetNameAndVersion(program);
            if (name is null)
            {
                console.WriteLine($"Skipping {program}, which is not on the PATH.");
            }
            else if (store == "garnet")
            {
                yield return new(SystemRole.Other, new GarnetServer(name));
            }
            else if (names.Add(name)) // Valkey can also be installed as redis-server.
            {
                var group = new RedisReplicationGroup(program, name, settings.Followers);
                var isRedis = name.StartsWith("Redis", StringComparison.Ordinal);
                yield return new(isRedis ? SystemRole.Redis : SystemRole.Other, group);
                var waiting = isRedis ? SystemRole.RedisWithWait : SystemRole.Other;
                var wait = new ReplicaWait(group.WriteQuorum, settings.WaitAof, IsPipelined: true);
                if (settings.WaitAof)
                {
                    yield return new(waiting, group, wait with { IsPipelined = false });
                }

                if (settings.WaitAof || !settings.Commands)
                {
                    yield return new(waiting, group, wait);
                }
            }
        }

        var needsEtcd = settings is { Commands: true, Alone: false } && settings.IsSelected(HttpWorkloads.Id);
        if (needsEtcd && ServerProcess.GetNameAndVersion("etcd") is { } etcd)
        {
            yield return new(SystemRole.Etcd, new EtcdCluster(etcd, settings.Followers));
        }
    }
}
