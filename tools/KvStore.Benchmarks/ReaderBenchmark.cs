using System.Net;
using KvStore.Analysis.Common;
using KvStore.Benchmarks.Stores;
using Spectre.Console;

namespace KvStore.Benchmarks;

/// <summary>
/// <c>--readers</c>: compares the reader endpoint with the primary endpoint, and with a Redis primary and its replicas.
/// Under load, every node has the same small CPU limit, which stands in for a machine of its own. The proxy has none.
/// </summary>
internal sealed class ReaderBenchmark(IAnsiConsole console, BenchSettings settings)
{
    private const string Mix = "ycsb-b";
    private const string AfterWrite = "after-write";
    private const string RedisProgram = "redis-server";

    // A client stays on one node, whose threads and caches are then warm.
    private const int LoneReadsPerTurn = 50;

    // New connections would take part of a round's small CPU budget, above all those that writers open to the leader.
    private const double MaxRampUpSeconds = 2;

    // A leader that still compiles its code under the limit would make the reader endpoint look better.
    private const int MinWarmUpRounds = 3;

    private static readonly TimeSpan LoneSlice = TimeSpan.FromMilliseconds(200);

    /// <summary>The workloads of <see cref="WorkloadCatalog"/> that run under the CPU limit.</summary>
    public static IReadOnlyList<string> LoadRows { get; } = ["get", "get-pipeline", "hgetall", Mix];

    /// <summary>The rows with a single client and no limit.</summary>
    public static IReadOnlyList<string> LoneRows { get; } = ["lone", AfterWrite];

    /// <summary>The measurements from which <c>--rows</c> selects.</summary>
    public static IReadOnlyList<string> Rows { get; } = [.. LoadRows, .. LoneRows];

    /// <summary>Runs the benchmark, and prints its tables.</summary>
    /// <exception cref="AnalysisException">A request failed, a node has exited, or no limit can be set.</exception>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        using var limit = new CpuLimit();
        using var clusters = new ClusterList();
        var routes = CreateRoutes(clusters);
        foreach (var cluster in clusters)
        {
            await cluster.StartAsync(cancellationToken);
        }

        var catalog = settings.GetWorkloads();
        var workloads = catalog.FindAll(workload => LoadRows.Contains(workload.Id) && settings.IsSelected(workload.Id));
        var loneRows = LoneRows.Where(settings.IsSelected).ToList();

        // A single client sends too few requests to warm the nodes up.
        var warmUps = catalog.FindAll(each => workloads.Contains(each) || (each.Id == Mix && loneRows.Count > 0));
        await WarmUpAsync(routes, warmUps, cancellationToken);
        loneRows.ForEach(row => CompareLoneReads(routes, row, cancellationToken));
        if (workloads.Count == 0)
        {
            return;
        }

        var stores = clusters.FindAll(cluster => cluster is not KvStoreProxy);
        stores.SelectMany(store => store.Processes).ToList().ForEach(limit.Add);
        limit.Apply(settings.CpuPercent);
        foreach (var workload in workloads)
        {
            await CompareLoadsAsync(routes, workload, cancellationToken);
        }
    }

    private static Table CreateTable(string row, List<Route> routes)
    {
        var table = new Table().Border(TableBorder.Rounded).AddColumn(row);
        routes.ForEach(route => table.AddColumn(route.Name, column => column.RightAligned()));
        return table;
    }

    private static void AddRow(Table table, string label, IEnumerable<string> values)
    {
        string[] cells = [label, .. values];
        table.AddRow(cells);
    }

    private static string FormatStaleReads(List<ReadProbe> probes) =>
        $"{probes.Sum(probe => probe.StaleCount):N0} of {probes.Sum(probe => probe.LatenciesUs.Count):N0}";

    private List<Route> CreateRoutes(ClusterList clusters)
    {
        var store = new KvStoreCluster(maxDelayMs: 0, settings.Followers);
        var proxy = new KvStoreProxy(store);
        clusters.Add(store);
        clusters.Add(proxy);
        List<Route> routes =
        [
            new("primary endpoint", proxy, [proxy.RedisEndPoint]),
            new("reader endpoint", proxy, [.. Enumerable.Repeat(proxy.ReaderEndPoint, settings.Followers)]),
        ];
        if (!settings.Alone)
        {
            var name = ServerProcess.GetNameAndVersion(RedisProgram)
                ?? throw new AnalysisException($"The comparison needs {RedisProgram} on the PATH. Or use --alone.");
            var group = new RedisReplicationGroup(RedisProgram, name, settings.Followers);
            clusters.Add(group);
            routes.Add(new($"{name} primary", group, [group.RedisEndPoint]));
            routes.Add(new($"{name} replicas", group, [.. group.Nodes.Skip(1)]));
        }

        return routes;
    }

    // Runs without the limit, under which the JIT compiler would take minutes.
    private async Task WarmUpAsync(List<Route> routes, List<Workload> workloads, CancellationToken cancellationToken)
    {
        console.WriteLine("Warming up");
        var clusters = routes.Select(route => route.Cluster).Distinct().ToList();
        foreach (var data in workloads.Select(workload => workload.Data!).Distinct())
        {
            foreach (var cluster in clusters)
            {
                var protocol = RedisProtocol.CreateFactory(data.WriteRequest, wait: null, seed: 1);
                var target = new BenchTarget(cluster.Name, cluster, protocol);
                var requests = Enumerable.Range(0, data.RequestCount);
                Measurement.Preload(target, settings.Connections[0], requests, cancellationToken);
            }
        }

        foreach (var workload in workloads)
        {
            foreach (var route in routes.Where(route => route.Cluster is KvStoreProxy))
            {
                await MeasureAsync(route, workload, round: 0, cancellationToken);
            }
        }

        await Task.WhenAll(clusters.Select(cluster => ResourceUsage.ReadWhenIdleAsync(cluster, cancellationToken)));
    }

    private void CompareLoneReads(List<Route> routes, string row, CancellationToken cancellationToken)
    {
        console.WriteLine($"Measuring {row}");
        var probes = routes.ConvertAll(route => route.CreateProbe());
        var duration = TimeSpan.FromSeconds(settings.Seconds * settings.Rounds * routes.Count);
        var start = Stopwatch.GetTimestamp();
        do
        {
            probes.ForEach(probe => probe.Run(LoneSlice, LoneReadsPerTurn, row == AfterWrite, cancellationToken));
        }
        while (Stopwatch.GetElapsedTime(start) < duration);

        var latencies = probes.ConvertAll(probe => SampleStatistics.Compute(probe.LatenciesUs));
        var table = CreateTable(row, routes).Caption($"one client; no CPU limit; nodes: {settings.Followers + 1}");
        AddRow(table, "median (µs)", latencies.Select(latency => $"{latency.Median:N0}"));
        AddRow(table, "ratio", latencies.Select(latency => $"{latency.Median / latencies[0].Median:0.00}"));
        AddRow(table, "p95 (µs)", latencies.Select(latency => $"{latency.P95:N0}"));
        if (row == AfterWrite)
        {
            AddRow(table, "stale reads", probes.Select(probe => FormatStaleReads([probe])));
        }

        console.Write(table);
    }

    private async Task CompareLoadsAsync(List<Route> routes, Workload workload, CancellationToken cancellationToken)
    {
        var results = routes.ConvertAll(_ => new List<Round>());
        for (var round = 1; round <= settings.Rounds; round++)
        {
            console.WriteLine($"Measuring {workload.Id}, round {round}");
            foreach (var (route, rounds) in routes.Zip(results))
            {
                rounds.Add(await MeasureAsync(route, workload, round, cancellationToken));
            }
        }

        WriteLoadTable(routes, workload, results);
    }

    // Round 0 is the warm-up.
    private async Task<Round> MeasureAsync(
        Route route, Workload workload, int round, CancellationToken cancellationToken)
    {
        await route.Cluster.Store.WaitForFollowersAsync(cancellationToken);
        if (route.Cluster is KvStoreProxy proxy)
        {
            await proxy.WaitForReadersAsync(cancellationToken);
        }

        var protocol = RedisProtocol.CreateFactory(
            (request, _) => workload.WritePipeline(request), wait: null, seed: round);
        var rampUp = TimeSpan.FromSeconds(round == 0 ? 0 : Math.Min(settings.Seconds, MaxRampUpSeconds));
        var target = new BenchTarget(route.Name, route.Cluster, protocol) { Readers = route.Readers, RampUp = rampUp };
        var connections = settings.Connections[0] * route.Readers.Length;

        // The followers share the machine while they warm up.
        var warmUpRounds = Math.Max(MinWarmUpRounds, route.Readers.Length);
        var duration = TimeSpan.FromSeconds(settings.Seconds * (round == 0 ? warmUpRounds : 1));
        var probe = route.CreateProbe();
        var loading = Task.Factory.StartNew(
            RunLoad, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        var probing = Task.Factory.StartNew(
            RunProbe, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        await Task.WhenAll(loading, probing);
        return await loading;

        Round RunLoad()
        {
            var before = MachineTime.Read();
            var requests = Enumerable.Repeat(0, int.MaxValue);
            var load = Measurement.Run(target, connections, requests, duration, cancellationToken);
            return load.FirstError is { } error
                ? throw new AnalysisException($"A request to the {route.Name} failed: {error}")
                : new Round(load, MachineTime.Read().GetBusyPercentSince(before), probe);
        }

        void RunProbe()
        {
            if (workload.HasWrites)
            {
                probe.Run(rampUp + duration, readsPerTurn: 1, isAfterWrite: true, cancellationToken);
            }
        }
    }

    private void WriteLoadTable(List<Route> routes, Workload workload, List<List<Round>> results)
    {
        var table = CreateTable(workload.Title, routes).Caption(
            $"each node: {settings.CpuPercent}% of a core; nodes: {settings.Followers + 1}; "
            + $"rounds: {settings.Rounds} of {settings.Seconds} s");
        var rates = GetMedians(round => round.Load.Throughput);
        AddRow(table, "per second", rates.Select(rate => $"{rate:N0}"));
        AddRow(table, "slowest round", results.Select(rounds => $"{rounds.Min(round => round.Load.Throughput):N0}"));
        AddRow(table, "fastest round", results.Select(rounds => $"{rounds.Max(round => round.Load.Throughput):N0}"));
        AddRow(table, "ratio", rates.Select(rate => $"{rate / rates[0]:0.00}"));
        if (rates is [_, _, var redisRate, _])
        {
            AddRow(table, "ratio to the Redis primary", rates.Select(rate => $"{rate / redisRate:0.00}"));
        }

        AddMedians("CPU per request, proxy (µs)", round => round.Load.Usage.ProxyCpuUs ?? 0);
        AddMedians("CPU per request, leader (µs)", round => round.Load.Usage.LeaderCpuUs);
        AddMedians("CPU per request, all followers (µs)", round => round.Load.Usage.FollowersCpuUs);
        AddCoreShares("proxy", usage => usage.ProxyCpuUs ?? 0);
        AddCoreShares("leader", usage => usage.LeaderCpuUs);
        AddCoreShares("average follower", usage => usage.FollowersCpuUs / settings.Followers);
        AddMedians("machine busy (%)", round => round.MachinePercent);
        if (workload.HasWrites)
        {
            var probes = results.Select(rounds => rounds.ConvertAll(round => round.Probe));
            AddRow(table, "stale reads", probes.Select(FormatStaleReads));
        }

        console.Write(table);

        List<double> GetMedians(Func<Round, double> get) =>
            results.ConvertAll(rounds => SampleStatistics.Compute(rounds.Select(get)).Median);

        void AddMedians(string label, Func<Round, double> get) =>
            AddRow(table, label, GetMedians(get).Select(median => $"{median:0.0}"));

        void AddCoreShares(string process, Func<ResourceUsage, double> getCpuUs) => AddMedians(
            $"{process} (% of a core)",
            round => 100 * getCpuUs(round.Load.Usage) * round.Load.Throughput / TimeSpan.MicrosecondsPerSecond);
    }

    /// <summary>One way to read from a store, and a column of the results.</summary>
    /// <param name="Cluster">The store or the proxy that takes the writes.</param>
    /// <param name="Readers">One address for each node that answers the reads.</param>
    private sealed record Route(string Name, LocalCluster Cluster, IPEndPoint[] Readers)
    {
        public ReadProbe CreateProbe() => new(Cluster.RedisEndPoint, Readers);
    }

    private sealed record Round(Measurement Load, double MachinePercent, ReadProbe Probe);
}
