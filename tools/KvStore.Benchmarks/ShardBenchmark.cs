using System.Net;
using KvStore.Analysis.Common;
using KvStore.Benchmarks.Stores;
using Spectre.Console;

namespace KvStore.Benchmarks;

/// <summary>
/// <c>--shards</c>: compares four shards with one, and with Redis. Every server process has the same small CPU limit,
/// which stands in for a machine of its own, and every shard gets the same load at its primary endpoint.
/// </summary>
internal sealed class ShardBenchmark(IAnsiConsole console, BenchSettings settings)
{
    public const string BullMq = "bullmq";

    private const int FieldsPerHash = 20;
    private const int WarmUpJobs = 2000;
    private const int JobsPerCpuPercent = 200;

    // One hash tag in each quarter of the slots.
    private static readonly string[] HashTags = ["{b}", "{c}", "{d}", "{a}"];

    /// <summary>The workloads from which <c>--rows</c> selects.</summary>
    public static IReadOnlyList<string> Rows { get; } = ["set", "hset", BullMq];

    /// <summary>Runs the benchmark, and prints its tables.</summary>
    /// <exception cref="AnalysisException">A request failed, a node has exited, or no limit can be set.</exception>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        using var limit = new CpuLimit();
        using var clusters = new ClusterList();
        List<ShardedSystem> systems = [];
        foreach (var system in CreateSystems())
        {
            systems.Add(system);
            clusters.AddRange(system.Clusters);
        }

        foreach (var cluster in clusters)
        {
            await cluster.StartAsync(cancellationToken);
            cluster.Processes.ToList().ForEach(limit.Add);
        }

        await Task.WhenAll(systems[1].EndPoints.Select(endPoint => clusters[0].WaitUntilAsync(
            async token => (await RedisReplicationGroup.ExecuteAsync(endPoint, "CLUSTER INFO", token))
                .Contains("cluster_state:ok"),
            "the shards did not take their slots",
            cancellationToken)));

        var rows = Rows.Where(row => settings.IsSelected(row) && (row != BullMq || settings.NodeModules is not null));
        var cells = rows.SelectMany(row => systems.Select(system => new Cell(row, system, Rounds: []))).ToList();

        // Without the limit, under which the JIT compiler would take minutes.
        console.WriteLine("Warming up");
        foreach (var cell in cells.Where(cell => cell.System.Clusters[0] is KvStoreCluster))
        {
            await MeasureAsync(cell, round: 0, cancellationToken);
        }

        await Task.WhenAll(clusters.Select(cluster => ResourceUsage.ReadWhenIdleAsync(cluster, cancellationToken)));
        limit.Apply(settings.CpuPercent);
        for (var round = 1; round <= settings.Rounds; round++)
        {
            console.WriteLine($"Measuring round {round}");
            foreach (var cell in cells)
            {
                cell.Rounds.Add(await MeasureAsync(cell, round, cancellationToken));
            }
        }

        foreach (var row in cells.GroupBy(cell => cell.Row))
        {
            WriteTable([.. row]);
        }
    }

    private IEnumerable<ShardedSystem> CreateSystems()
    {
        yield return CreateKvStore("KvStore without shards", shardCount: 1);
        yield return CreateKvStore($"KvStore, {HashTags.Length} shards", HashTags.Length);
        if (settings.Alone)
        {
            yield break;
        }

        var name = ServerProcess.GetNameAndVersion("redis-server")
            ?? throw new AnalysisException("The comparison needs redis-server on the PATH. Or use --alone.");
        var group = new RedisReplicationGroup("redis-server", name, settings.Followers);
        yield return new($"{name}, one primary", [group], [group.RedisEndPoint]);
        var cluster = new RedisCluster($"{name} Cluster", HashTags.Length, settings.Followers);
        yield return new(
            $"{cluster.Name}, {HashTags.Length} primaries", [cluster], [.. cluster.Nodes.Take(HashTags.Length)]);
    }

    private ShardedSystem CreateKvStore(string name, int shardCount)
    {
        KvStoreCluster[] shards =
            [.. Enumerable.Range(1, shardCount).Select(n => new KvStoreCluster(0, settings.Followers, $"shard{n}"))];
        var proxies = Array.ConvertAll(shards, shard => new KvStoreProxy(shard));
        var entries = proxies.Select(proxy => $"{proxy.Store.Name}={proxy.RedisEndPoint} http://{proxy.Nodes[0]}");
        var secret = $"{Guid.NewGuid():N}";
        foreach (var shard in shardCount > 1 ? shards : [])
        {
            shard.Settings.AddRange(
                ("SHARD", shard.Name), ("SHARDS", string.Join(',', entries)), ("CLUSTER_SECRET", secret));
        }

        return new(name, [.. shards, .. proxies], Array.ConvertAll(proxies, proxy => proxy.RedisEndPoint));
    }

    // Round 0 is the warm-up.
    private async Task<Round> MeasureAsync(Cell cell, int round, CancellationToken cancellationToken)
    {
        var system = cell.System;
        var processes = system.Clusters.SelectMany(cluster => cluster.Processes).ToList();
        var cpuBeforeUs = processes.ConvertAll(process => process.GetCpuTimeUs());
        var machineBefore = MachineTime.Read();
        var results = await Task.WhenAll(system.EndPoints.Zip(HashTags, LoadAsync));
        var machine = MachineTime.Read();
        var busiestUs = processes.Zip(cpuBeforeUs, (process, before) => process.GetCpuTimeUs() - before).Max();
        if (results.Select(result => result.FirstError).FirstOrDefault(error => error is not null) is { } error)
        {
            throw new AnalysisException($"A request to {system.Name} failed: {error}");
        }

        // Until the slowest shard has finished.
        var seconds = results.Max(result => result.Requests / result.Throughput);
        return new Round(
            results.Sum(result => result.Requests) / seconds,
            100 * TimeSpan.FromMicroseconds(busiestUs).TotalSeconds / seconds,
            machine.GetBusyPercentSince(machineBefore));

        Task<Measurement> LoadAsync(IPEndPoint endPoint, string hashTag)
        {
            if (cell.Row == BullMq)
            {
                var jobCount = round == 0 ? WarmUpJobs : JobsPerCpuPercent * settings.CpuPercent;
                return ScriptRound.RunBullMqAsync(
                    endPoint.Port, "together", settings.NodeModules!, cancellationToken, jobCount, hashTag);
            }

            var protocol = RedisProtocol.CreateFactory(CreateWriter(cell.Row, hashTag), wait: null, seed: round);
            var target = new BenchTarget(system.Name, system.Clusters[0], endPoint, protocol);

            // The shards share the machine while they warm up.
            var duration = TimeSpan.FromSeconds(settings.Seconds * (round == 0 ? system.EndPoints.Length : 1));
            return Task.Factory.StartNew(
                () => Measurement.Run(
                    target, settings.Connections[0], Enumerable.Repeat(0, int.MaxValue), duration, cancellationToken),
                CancellationToken.None,
                TaskCreationOptions.LongRunning,
                TaskScheduler.Default);
        }
    }

    private Action<RequestWriter, int> CreateWriter(string row, string hashTag)
    {
        var prefix = hashTag + row;
        return row == "set"
            ? (request, _) =>
                request.WriteCommand("SET", 2).RandomName(prefix, settings.Keys).RandomValue(settings.ValueBytes)
            : (request, _) => request.WriteCommand("HSET", 3)
                .RandomName(prefix, Math.Max(1, settings.Keys / FieldsPerHash))
                .RandomName("field", FieldsPerHash)
                .RandomValue(settings.ValueBytes);
    }

    private void WriteTable(List<Cell> cells)
    {
        var table = new Table().Border(TableBorder.Rounded).AddColumn(cells[0].Row).Caption(
            $"each process: {settings.CpuPercent}% of a core; nodes per shard: {settings.Followers + 1}; "
            + $"rounds: {settings.Rounds}");
        string[] headers = ["per second", "ratio", "busiest process (% of a core)", "machine busy (%)"];
        Array.ForEach(headers, header => table.AddColumn(header, column => column.RightAligned()));
        foreach (var cell in cells)
        {
            var rate = cell.GetMedian(round => round.Throughput);
            table.AddRow(
                cell.System.Name,
                $"{rate:N0}",
                $"{rate / cells[0].GetMedian(round => round.Throughput):0.00}",
                $"{cell.GetMedian(round => round.BusiestPercent):0.0}",
                $"{cell.GetMedian(round => round.MachinePercent):0}");
        }

        console.Write(table);
    }

    /// <param name="Clusters">All its processes, in the order in which they start.</param>
    /// <param name="EndPoints">Where each shard takes writes, in the order of the slots.</param>
    private sealed record ShardedSystem(string Name, LocalCluster[] Clusters, IPEndPoint[] EndPoints);

    private sealed record Round(double Throughput, double BusiestPercent, double MachinePercent);

    private sealed record Cell(string Row, ShardedSystem System, List<Round> Rounds)
    {
        public double GetMedian(Func<Round, double> get) => SampleStatistics.Compute(Rounds.Select(get)).Median;
    }
}
