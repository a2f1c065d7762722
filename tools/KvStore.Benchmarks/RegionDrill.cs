using KvStore.Analysis.Common;
using KvStore.Benchmarks.Failover;
using KvStore.Benchmarks.Stores;
using KvStore.Client;
using Spectre.Console;

namespace KvStore.Benchmarks;

/// <summary>
/// Three voters, each of which stands for a zone, and a distant read replica: what the replica costs, and what is left
/// after the loss of one zone and then of all three. No delay between the voters hides that cost.
/// </summary>
internal sealed class RegionDrill(IAnsiConsole console, BenchSettings settings)
{
    private const string ListKey = "drill";
    private const int SmallDataDivisor = 100;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan ReplyTimeout = TimeSpan.FromSeconds(30);

    private TimeSpan Phase => TimeSpan.FromSeconds(settings.Seconds);

    /// <exception cref="AnalysisException">A cluster failed, or has lost data that it must not lose.</exception>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        await MeasureCostAsync(cancellationToken);
        await LoseZonesAsync(settings.Keys / SmallDataDivisor, cancellationToken);
        await LoseZonesAsync(settings.Keys, cancellationToken);
    }

    private static void Signal(string signal, IEnumerable<ServerProcess> processes) =>
        Hosts.Run($"kill -{signal} {string.Join(' ', processes.Select(process => process.Id))}");

    // Recovery is refused until the survivor has missed the voters for long enough.
    private static Task<RecoveryPlan> PlanAsync(RecoveryClient recovery, CancellationToken cancellationToken)
    {
        var waited = Stopwatch.StartNew();
        return Retries.RepeatAsync(
            AttemptAsync, _ => waited.Elapsed < ReplyTimeout, PollInterval, onWaiting: _ => { }, cancellationToken);

        async Task<RecoveryPlan> AttemptAsync() =>
            RecoveryPlan.Create(await recovery.FindSurvivorsAsync(cancellationToken), sourceId: null, Guid.NewGuid());
    }

    // Checks that the list holds the first writes, each once and in order.
    private static int CountWrites(RespConnection connection)
    {
        var items = connection.Execute("LRANGE", ListKey, "0", "-1");
        return items.SequenceEqual(Enumerable.Range(0, items.Count).Select(number => $"{number}"))
            ? items.Count
            : throw new AnalysisException($"The list is no prefix of the writes. It begins with {items[0]}.");
    }

    // The three conditions alternate, so that drift in the machine's speed affects them equally.
    private async Task MeasureCostAsync(CancellationToken cancellationToken)
    {
        using var cluster = new DistantCluster(build: null, voterRoundTrip: TimeSpan.Zero);
        await cluster.StartAsync(keyCount: 0, cancellationToken);
        using var writer = new SequentialWriter(cluster.Store.RedisEndPoint);
        List<(double Alone, double Running, double Frozen)> rounds = [];
        MeasureMedianMs(); // Warms up the JIT compiler.
        while (rounds.Count < settings.Rounds)
        {
            var alone = MeasureMedianMs();
            var replica = await cluster.AddReadReplicaAsync(cancellationToken);
            MeasureMedianMs();
            var running = MeasureMedianMs();
            Signal("STOP", [cluster.Store.Processes[^1]]);
            rounds.Add((alone, running, MeasureMedianMs()));
            await cluster.Store.RemoveAsync(replica, cancellationToken);
            cluster.Store.KillLastFollower();
        }

        Report("The median write, in ms", rounds.Select(ms => ms.Alone));
        Report("    with a read replica, as a ratio", rounds.Select(ms => ms.Running / ms.Alone));
        Report("    while that is frozen", rounds.Select(ms => ms.Frozen / ms.Alone));

        void Report(string name, IEnumerable<double> values) =>
            console.WriteLine($"{name}: {SampleStatistics.FormatRange(values)}");

        double MeasureMedianMs() => SampleStatistics
            .Compute(writer.Run(Phase, cancellationToken).Select(write => write.Latency.TotalMilliseconds)).Median;
    }

    private async Task LoseZonesAsync(int keyCount, CancellationToken cancellationToken)
    {
        using var cluster = new DistantCluster(build: null, voterRoundTrip: TimeSpan.Zero);
        await cluster.StartAsync(keyCount, cancellationToken);
        var replica = await cluster.AddReadReplicaAsync(cancellationToken);
        using var proxy = new KvStoreProxy(cluster.Store);
        await proxy.StartAsync(cancellationToken);
        using var connection = new RespConnection(proxy.RedisEndPoint, ReplyTimeout);
        var voters = cluster.Store.Processes.SkipLast(1).ToList();
        var acknowledged = 0;
        console.WriteLine($"With {(long)keyCount * DistantCluster.ValueBytes / 1_000_000:N0} MB of data:");

        var killing = Task.Delay(Phase / 2, cancellationToken).ContinueWith(
            _ => Signal("KILL", voters[..1]), TaskScheduler.Default);
        Write();
        await killing;
        var lostCount = acknowledged - CountWrites(connection);
        console.WriteLine($"    The leader's zone is lost, and {lostCount} of {acknowledged:N0} writes.");

        // What is on its way to the replica is lost with the region. The links go first, as a kill takes a while.
        Write();
        cluster.SpareLinks.ForEach(link => link.Close());
        Signal("KILL", voters[1..]);
        var clock = Stopwatch.StartNew();
        var recovery = new RecoveryClient(new ClusterClient(KvStoreCluster.Client, [KvStoreCluster.GetUrl(replica)]));
        var plan = await PlanAsync(recovery, cancellationToken);
        var plannedAt = clock.Elapsed;
        await recovery.RecoverAsync(plan, cancellationToken);
        cluster.SpareLinks.ForEach(link => link.Reopen()); // For the proxy.
        var recoveredAt = clock.Elapsed;
        lostCount = acknowledged - CountWrites(connection);
        console.WriteLine($"    All zones are lost, and the last {lostCount} of {acknowledged:N0} writes.");
        console.WriteLine(
            $"    Recovery was allowed after {plannedAt.TotalSeconds:0.0} s, and took "
            + $"{(recoveredAt - plannedAt).TotalSeconds:0.0} s. The proxy answered "
            + $"{(clock.Elapsed - recoveredAt).TotalSeconds:0.0} s later.");

        void Write()
        {
            for (var elapsed = Stopwatch.StartNew(); elapsed.Elapsed < Phase; acknowledged++)
            {
                if (connection.Execute("RPUSH", ListKey, $"{acknowledged}") is [['-', ..] error])
                {
                    throw new AnalysisException($"A write failed: {error}");
                }
            }
        }
    }
}
