using KvStore.Analysis.Common;
using KvStore.Benchmarks.Stores;
using Spectre.Console;

namespace KvStore.Benchmarks;

/// <summary>
/// Runs the benchmark that the options select. It measures KvStore and the other stores in interleaved rounds, so that
/// drift in the machine's speed affects all of them equally.
/// </summary>
internal sealed class BenchCommand(IAnsiConsole console)
{
    private const int PreloadConnections = 64;

    private static readonly string[] ComparisonPrograms = ["redis-server", "valkey-server", "etcd"];

    public async Task<int> RunAsync(BenchSettings settings, CancellationToken cancellationToken)
    {
        if (new DriveInfo(Path.GetTempPath()).DriveFormat == "tmpfs")
        {
            console.WriteLine(
                $"{Path.GetTempPath()} is a tmpfs, where fsync is free. Set TMPDIR to a directory on a disk.");
        }

        if (settings.Workloads)
        {
            return await new WorkloadBenchmark(console, settings).RunAsync(cancellationToken);
        }

        if (settings.LargeData)
        {
            await new LargeDataBenchmark(console, settings).RunAsync(cancellationToken);
            return 0;
        }

        if (settings.Search)
        {
            await new SearchBenchmark(console, settings).RunAsync(cancellationToken);
            return 0;
        }

        if (settings.Eviction)
        {
            await new EvictionBenchmark(console, settings).RunAsync(cancellationToken);
            return 0;
        }

        if (settings.Move)
        {
            using var pair = new ShardPair(settings, AppContext.BaseDirectory);
            await new MoveBenchmark(console, settings, pair).RunAsync(cancellationToken);
            return 0;
        }

        if (settings.Background)
        {
            await new BackgroundBenchmark(console, settings).RunAsync(cancellationToken);
            return 0;
        }

        if (settings.Failover)
        {
            await Task.Run(() => new FailoverBenchmark(console, settings).Run(cancellationToken), cancellationToken);
            return 0;
        }

        if (settings.SlowDisk)
        {
            await new SlowDiskBenchmark(console, settings).RunAsync(cancellationToken);
            return 0;
        }

        if (settings.Distance)
        {
            await new DistanceBenchmark(console, settings).RunAsync(cancellationToken);
            return 0;
        }

        if (settings.Turns)
        {
            await new TurnsBenchmark(console, settings).RunAsync(cancellationToken);
            return 0;
        }

        if (settings.Shards)
        {
            await new ShardBenchmark(console, settings).RunAsync(cancellationToken);
            return 0;
        }

        if (settings.Readers)
        {
            await new ReaderBenchmark(console, settings).RunAsync(cancellationToken);
            return 0;
        }

        if (settings.NewMember)
        {
            await new NewMemberBenchmark(console, settings).RunAsync(cancellationToken);
            return 0;
        }

        using var clusters = new ClusterList();
        if (!settings.Alone)
        {
            AddComparisonClusters(clusters, settings.Followers);
        }

        clusters.Add(new KvStoreCluster(maxDelayMs: 0, settings.Followers));
        foreach (var cluster in clusters)
        {
            await StartAndPreloadAsync(cluster, settings, cancellationToken);
        }

        if (!settings.CatchUp)
        {
            RunBenchmark(clusters, settings, cancellationToken);
        }

        foreach (var cluster in clusters)
        {
            var digest = await cluster.WaitForConvergenceAsync(cancellationToken);
            console.WriteLine($"{cluster.Name}: all {cluster.Nodes.Count} nodes are identical, {digest}");
        }

        return 0;
    }

    // Writes every key once.
    private static void Preload(LocalCluster cluster, BenchSettings settings, CancellationToken cancellationToken)
    {
        var target = CreateWriteTargets(cluster, settings.ValueBytes)[0];
        Measurement.Preload(target, PreloadConnections, Enumerable.Range(0, settings.Keys), cancellationToken);
    }

    private static BenchTarget[] CreateReadTargets(LocalCluster cluster) => cluster switch
    {
        KvStoreCluster =>
        [
            new("KvStore, RESP", cluster, RedisProtocol.CreateRead()),
            new("KvStore, HTTP", cluster, HttpProtocol.CreateRead()),
        ],
        RedisReplicationGroup => [new(cluster.Name, cluster, RedisProtocol.CreateRead())],
        _ => [new(cluster.Name, cluster, HttpProtocol.CreateEtcdRead())],
    };

    // Redis needs WAIT to get a write quorum. KvStore does not, but is also measured with WAIT for comparison.
    private static BenchTarget[] CreateWriteTargets(LocalCluster cluster, int valueBytes)
    {
        var setAndWait = RedisProtocol.CreateWrite(cluster.WriteQuorum, valueBytes);
        return cluster switch
        {
            KvStoreCluster =>
            [
                new("KvStore, RESP", cluster, RedisProtocol.CreateWrite(0, valueBytes)),
                new("KvStore, RESP with WAIT", cluster, setAndWait),
                new("KvStore, HTTP", cluster, HttpProtocol.CreateWrite(valueBytes)),
            ],
            RedisReplicationGroup => [new(cluster.Name, cluster, setAndWait)],
            _ => [new(cluster.Name, cluster, HttpProtocol.CreateEtcdWrite(valueBytes))],
        };
    }

    private static IEnumerable<int> GenerateRandomKeys(int seed, int keyCount)
    {
        var random = new Random(seed);
        while (true)
        {
            yield return random.Next(keyCount);
        }
    }

    private void AddComparisonClusters(List<LocalCluster> clusters, int followers)
    {
        foreach (var program in ComparisonPrograms)
        {
            var name = ServerProcess.GetNameAndVersion(program);
            if (name is null)
            {
                console.WriteLine($"Skipping {program}, which is not on the PATH.");
            }
            else if (clusters.All(cluster => cluster.Name != name)) // Valkey can also be installed as redis-server.
            {
                clusters.Add(program == "etcd"
                    ? new EtcdCluster(name, followers)
                    : new RedisReplicationGroup(program, name, followers));
            }
        }
    }

    private async Task StartAndPreloadAsync(
        LocalCluster cluster, BenchSettings settings, CancellationToken cancellationToken)
    {
        await cluster.StartAsync(cancellationToken);
        console.WriteLine($"{cluster.Name}: preloading {settings.Keys:N0} keys");
        if (!settings.CatchUp)
        {
            Preload(cluster, settings, cancellationToken);
            return;
        }

        var elapsed = await cluster.MeasureCatchUpAsync(
            () => Preload(cluster, settings, cancellationToken), cancellationToken);
        console.WriteLine($"{cluster.Name}: a restarted follower caught up in {elapsed.TotalSeconds:0.0} s");
    }

    private void RunBenchmark(List<LocalCluster> clusters, BenchSettings settings, CancellationToken cancellationToken)
    {
        var targets = clusters
            .SelectMany(cluster =>
                settings.Reads ? CreateReadTargets(cluster) : CreateWriteTargets(cluster, settings.ValueBytes))
            .ToList();
        var healthyResults = MeasureAll(targets, settings, cancellationToken);
        if (settings.Plot is not null)
        {
            clusters.ForEach(cluster => cluster.KillLastFollower());
            var degradedResults = MeasureAll(targets, settings, cancellationToken);
            BenchPlot.Save(healthyResults, degradedResults, settings);
            console.WriteLine($"Saved {settings.Plot}");
        }
    }

    // Prints one table per connection count, and returns the results indexed by connection count and then by target.
    private List<List<BenchResult>> MeasureAll(
        List<BenchTarget> targets, BenchSettings settings, CancellationToken cancellationToken)
    {
        RunRound(round: 0, settings.Connections.Max()); // Warms up the JIT compiler. The results are discarded.

        var title = $"{(settings.Reads ? "Reads" : "Writes")} of {settings.ValueBytes:N0} bytes; "
            + $"followers: {targets[0].Cluster.Nodes.Count - 1}; rounds: {settings.Rounds} of {settings.Seconds} s";
        var allResults = new List<List<BenchResult>>();
        foreach (var connections in settings.Connections)
        {
            var rounds = Enumerable.Range(1, settings.Rounds).Select(round => RunRound(round, connections)).ToList();
            var results = targets
                .Select((target, index) => new BenchResult(target.Name, rounds.ConvertAll(round => round[index])))
                .ToList();
            BenchTables.Write(console, $"{title}; connections: {connections}", results);
            allResults.Add(results);
        }

        return allResults;

        // The round number is the seed, so all targets receive the same sequence of keys.
        List<Measurement> RunRound(int round, int connections) => targets.ConvertAll(target => Measurement.Run(
            target,
            connections,
            GenerateRandomKeys(round, settings.Keys),
            TimeSpan.FromSeconds(settings.Seconds),
            cancellationToken));
    }
}
