using KvStore.Analysis.Common;
using KvStore.Benchmarks.Stores;
using Spectre.Console;

namespace KvStore.Benchmarks;

/// <summary>
/// <c>--new-member</c>: measures how long an empty, running node takes from the request that adds it until it is
/// a full member with all keys. All stores hold the same keys, and are measured in interleaved rounds. It also
/// times an export of those keys.
/// </summary>
internal sealed class NewMemberBenchmark(IAnsiConsole console, BenchSettings settings)
{
    private const string RedisProgram = "redis-server";
    private const int LoadConnections = 64;

    // Lets the spare node finish its startup, and the machine the work that the previous measurement has left.
    private static readonly TimeSpan SettleTime = TimeSpan.FromSeconds(1);

    private static readonly (string Name, string[] Options)[] RedisVariants =
    [
        ("defaults", []),
        ("no sync delay", ["--repl-diskless-sync-delay", "0"]),
        ("no sync delay, diskless load", ["--repl-diskless-sync-delay", "0", "--repl-diskless-load", "swapdb"]),
    ];

    /// <summary>Runs the benchmark and prints its table.</summary>
    /// <exception cref="AnalysisException">A store failed, or a new node's data differs from the leader's.</exception>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        var kvStore = new KvStoreCluster(maxDelayMs: 0, settings.Followers);
        using ClusterList clusters = [kvStore];
        clusters.AddRange(CreateRedisPrimaries());
        foreach (var cluster in clusters)
        {
            await cluster.StartAsync(cancellationToken);
            Load(cluster, cancellationToken);
            await cluster.WaitForFollowersAsync(cancellationToken);
        }

        var seconds = clusters.ConvertAll(_ => new List<double>());
        var exports = ExternalProgram.HasTool(kvStore) ? new List<double>() : null;
        for (var round = 1; round <= settings.Rounds; round++)
        {
            foreach (var (index, cluster) in clusters.Index())
            {
                seconds[index].Add(await MeasureAsync(cluster, round, cancellationToken));
            }

            exports?.Add(await MeasureExportAsync(kvStore, cancellationToken));
        }

        WriteTable(clusters, seconds);
        console.WriteLine(exports is null
            ? $"Skipping the export, because {ExternalProgram.ToolIsMissing}."
            : $"An export to a file takes {SampleStatistics.FormatRange(exports)} s, which is "
                + $"{SampleStatistics.FormatRange(exports.Zip(seconds[0], (own, node) => own / node))} of that time.");
    }

    /// <returns>The time from the start of the tool to its exit, in seconds.</returns>
    private static async Task<double> MeasureExportAsync(KvStoreCluster cluster, CancellationToken cancellationToken)
    {
        await Task.Delay(SettleTime, cancellationToken);
        var folder = Directory.CreateTempSubdirectory("kvstore-export-");
        try
        {
            var file = Path.Combine(folder.FullName, "dump.rdb");
            var start = Stopwatch.GetTimestamp();
            string[] arguments = ["export", file, "--node", $"{cluster.Nodes[0]}"];
            await ExternalProgram.RunToolAsync(cluster, arguments, cancellationToken);
            return Stopwatch.GetElapsedTime(start).TotalSeconds;
        }
        finally
        {
            folder.Delete(recursive: true);
        }
    }

    private IEnumerable<LocalCluster> CreateRedisPrimaries()
    {
        if (settings.Alone)
        {
            return [];
        }

        if (ServerProcess.GetNameAndVersion(RedisProgram) is not { } name)
        {
            console.WriteLine($"Skipping {RedisProgram}, which is not on the PATH.");
            return [];
        }

        return RedisVariants.Select(variant =>
            new RedisReplicationGroup(RedisProgram, $"{name}, {variant.Name}", followers: 0)
            {
                Options = variant.Options,
            });
    }

    // The order is random, because keys that are written in order leave files that are cheaper to read.
    private void Load(LocalCluster cluster, CancellationToken cancellationToken)
    {
        console.WriteLine($"{cluster.Name}: loading {settings.Keys:N0} keys");
        int[] keys = [.. Enumerable.Range(0, settings.Keys)];
        new Random(1).Shuffle(keys);
        var target = new BenchTarget(cluster.Name, cluster, RedisProtocol.CreateWrite(0, settings.ValueBytes));
        Measurement.Preload(target, LoadConnections, keys, cancellationToken);
    }

    /// <returns>The time that the new node took, in seconds.</returns>
    private async Task<double> MeasureAsync(LocalCluster cluster, int round, CancellationToken cancellationToken)
    {
        var membership = (IExpandableCluster)cluster;
        var node = cluster.StartSpareNode();
        await cluster.WaitUntilAsync(IsListeningAsync, "the new node did not start", cancellationToken);
        await Task.Delay(SettleTime, cancellationToken);

        var start = Stopwatch.GetTimestamp();
        await membership.AddAsync(node, cancellationToken);
        await cluster.WaitUntilAsync(
            token => membership.HasJoinedAsync(node, token), "the new node did not join", cancellationToken);
        var seconds = Stopwatch.GetElapsedTime(start).TotalSeconds;

        var digest = await cluster.WaitForConvergenceAsync(cancellationToken);
        console.WriteLine($"{cluster.Name}, round {round}: {seconds:0.00} s");
        console.WriteLine($"    all {cluster.Nodes.Count} nodes are identical, {digest}");
        await membership.RemoveAsync(node, cancellationToken);
        cluster.KillLastFollower();
        return seconds;

        async Task<bool> IsListeningAsync(CancellationToken token)
        {
            await membership.PingAsync(node, token);
            return true;
        }
    }

    private void WriteTable(List<LocalCluster> clusters, List<List<double>> seconds)
    {
        var table = new Table()
            .Border(TableBorder.Rounded)
            .Title($"A new node receives {settings.Keys:N0} keys of {settings.ValueBytes:N0} bytes")
            .Caption($"median and range of {settings.Rounds} rounds")
            .AddColumns("", "seconds", "KvStore's time as a ratio");
        foreach (var (cluster, rounds) in clusters.Zip(seconds))
        {
            var ratios = seconds[0].Zip(rounds, (own, other) => own / other);
            table.AddRow(cluster.Name, SampleStatistics.FormatRange(rounds), SampleStatistics.FormatRange(ratios));
        }

        console.Write(table);
    }
}
