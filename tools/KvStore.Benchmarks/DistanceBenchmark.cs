using KvStore.Analysis.Common;
using Spectre.Console;

namespace KvStore.Benchmarks;

/// <summary><c>--distance</c>: measures replication over links with a round trip of 100 ms.</summary>
internal sealed class DistanceBenchmark(IAnsiConsole console, BenchSettings settings)
{
    private const string Writes = "writes";
    private const string Follower = "follower";
    private const string Cuts = "cuts";
    private const string Drill = "drill";
    private const int FollowerKeys = 230_000;

    private static readonly TimeSpan CutInterval = TimeSpan.FromSeconds(5);

    private static readonly (string Name, int Count, Action<RequestWriter, int> Write)[] Requests =
    [
        ("SET", 1, (request, key) => WriteSet(request, key)),
        ("20,000 SETs in one pipeline", 20_000, (request, key) => WriteSet(request, key)),
        ("50 pairs of SET and DBSIZE", 50, (request, key) => WriteSet(request, key).Command("DBSIZE", 0)),
        ("50 transactions with WATCH", 50, WriteTransaction),
        ("a SET of 30 MiB", 1, (request, key) => WriteSet(request, key, valueBytes: 30 << 20)),
    ];

    // The seconds of each round: first of this build, and then of any baseline.
    private readonly OrderedDictionary<string, List<List<double>>> _results = [];

    /// <summary>The names from which <c>--rows</c> selects.</summary>
    public static IReadOnlyList<string> Rows { get; } = [Writes, Follower, Cuts, Drill];

    /// <summary>Runs the benchmark and prints its results.</summary>
    /// <exception cref="AnalysisException">A cluster failed, or has lost data that it must not lose.</exception>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        string?[] builds = settings.Baseline is null ? [null] : [null, settings.Baseline];
        foreach (var build in builds.Where(_ => settings.IsSelected(Writes)))
        {
            await MeasureWritesAsync(build, cancellationToken);
        }

        foreach (var build in builds.Where(_ => settings.IsSelected(Follower)))
        {
            await MeasureNewFollowerAsync(build, cancellationToken);
        }

        if (_results.Count > 0)
        {
            WriteTable();
        }

        if (settings.IsSelected(Cuts))
        {
            await MeasureCutsAsync(cancellationToken);
        }

        if (settings.IsSelected(Drill))
        {
            await new RegionDrill(console, settings).RunAsync(cancellationToken);
        }
    }

    private static RequestWriter WriteSet(RequestWriter request, int key, int valueBytes = 100) =>
        request.WriteCommand("SET", 2).Name("key", key).RandomValue(valueBytes);

    private static void WriteTransaction(RequestWriter request, int key) =>
        WriteSet(request.Command("WATCH", 1).Name("key", key).Command("MULTI", 0), key).Command("EXEC", 0);

    /// <returns>The seconds from the request that adds a spare node until it votes.</returns>
    private static async Task<double> AddFollowerAsync(DistantCluster cluster, CancellationToken cancellationToken)
    {
        var (store, node) = (cluster.Store, cluster.Store.Nodes[^1]);
        var start = Stopwatch.GetTimestamp();
        await store.AddAsync(node, cancellationToken);
        await store.WaitUntilAsync(
            token => store.HasJoinedAsync(node, token), "the new node did not join", cancellationToken);
        return Stopwatch.GetElapsedTime(start).TotalSeconds;
    }

    private async Task MeasureWritesAsync(string? build, CancellationToken cancellationToken)
    {
        using var cluster = new DistantCluster(build, DistantCluster.Far);
        await cluster.StartAsync(keyCount: 0, cancellationToken);
        foreach (var (name, count, write) in Requests)
        {
            var protocol = RedisProtocol.CreateFactory(WriteRequest, wait: null, seed: 1);
            var target = new BenchTarget(name, cluster.Store, protocol);
            List<double> seconds = [];
            for (var round = 0; round <= settings.Rounds; round++)
            {
                var result = Measurement.Run(target, connections: 1, [round], TimeSpan.MaxValue, cancellationToken);
                seconds.Add(result.MedianMs / 1_000);
                await cluster.Store.WaitForFollowersAsync(cancellationToken);
            }

            Record(name, seconds[1..]); // The first round warms up the JIT compiler.

            void WriteRequest(RequestWriter request, int round)
            {
                for (var i = 0; i < count; i++)
                {
                    write(request, i);
                }
            }
        }
    }

    private async Task MeasureNewFollowerAsync(string? build, CancellationToken cancellationToken)
    {
        using var cluster = new DistantCluster(build, DistantCluster.Far);
        await cluster.StartAsync(FollowerKeys, cancellationToken);
        List<double> seconds = [];
        while (seconds.Count < settings.Rounds)
        {
            var node = await cluster.StartSpareAsync(cancellationToken);
            seconds.Add(await AddFollowerAsync(cluster, cancellationToken));
            await cluster.Store.WaitForConvergenceAsync(cancellationToken);
            await cluster.Store.RemoveAsync(node, cancellationToken);
            cluster.Store.KillLastFollower();
        }

        Record($"a new follower gets {FollowerKeys * DistantCluster.ValueBytes / 1_000_000} MB", seconds);
    }

    private async Task MeasureCutsAsync(CancellationToken cancellationToken)
    {
        using var cluster = new DistantCluster(build: null, voterRoundTrip: TimeSpan.Zero);
        await cluster.StartAsync(settings.Keys, cancellationToken);
        await cluster.StartSpareAsync(cancellationToken);
        var adding = AddFollowerAsync(cluster, cancellationToken);
        var cutCount = 0;
        while (await Task.WhenAny(adding, Task.Delay(CutInterval, cancellationToken)) != adding)
        {
            cancellationToken.ThrowIfCancellationRequested();
            cluster.SpareLinks.ForEach(link => link.Cut());
            cutCount++;
        }

        var seconds = await adding;
        var dataBytes = (double)settings.Keys * DistantCluster.ValueBytes;
        console.WriteLine($"A new follower got {dataBytes / 1e6:N0} MB in {seconds:0.0} s, through {cutCount} cuts.");
        var sentBytes = cluster.SpareLinks.Sum(link => link.ByteCount);
        console.WriteLine($"    Its links carried {sentBytes / dataBytes:0.00} times the data.");
        var digest = await cluster.Store.WaitForConvergenceAsync(cancellationToken);
        console.WriteLine($"    All nodes are identical: {digest}");
    }

    private void Record(string name, List<double> seconds)
    {
        console.WriteLine($"{name}: {string.Join(", ", seconds.Select(value => $"{value:0.00}"))} s");
        _results.TryAdd(name, []);
        _results[name].Add(seconds);
    }

    private void WriteTable()
    {
        var table = new Table()
            .Border(TableBorder.Rounded)
            .Title($"Three nodes with a round trip of {DistantCluster.Far.TotalMilliseconds} ms")
            .Caption($"seconds: median and range of {settings.Rounds} rounds")
            .AddColumns(settings.Baseline is null ? ["", "this build"] : ["", "this build", "baseline", "ratio"]);
        foreach (var (name, builds) in _results)
        {
            var medians = builds.ConvertAll(seconds => SampleStatistics.Compute(seconds).Median);
            string[] ratio = medians is [var own, var baseline] ? [$"{own / baseline:0.00}"] : [];
            table.AddRow([name, .. builds.Select(SampleStatistics.FormatRange), .. ratio]);
        }

        console.Write(table);
    }
}
