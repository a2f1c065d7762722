using KvStore.Analysis.Common;
using KvStore.Benchmarks.Search;
using KvStore.Benchmarks.Stores;
using Spectre.Console;

namespace KvStore.Benchmarks;

/// <summary><c>--search</c>: compares one node with PostgreSQL and pgvector, and with RediSearch.</summary>
internal sealed class SearchBenchmark(IAnsiConsole console, BenchSettings settings)
{
    private const int DefaultCacheMb = 4_096;
    private const int WarmUpSeconds = 12; // A node compiles a method twice more, each time after 2,000 calls.
    private const int RecallQueries = 100;
    private const double MinRecall = 0.95;
    private const double MicrosecondsPerTick = 10_000;

    private static readonly int[] Efs = [10, 15, 20, 30, 40, 60, 80, 120, 160, 240, 320, 480, 640, 1_000];
    private static readonly (string Id, int Groups)[] NearestRows = [("knn", 1), ("knn-10%", 10), ("knn-1%", 100)];
    private static readonly string[] WriteRows = ["write", "write-unindexed"];

    private readonly List<ISearchStore> _stores = [];

    /// <summary>The measurements from which <c>--rows</c> selects.</summary>
    public static IReadOnlyList<string> Rows =>
        [.. ProductQuery.Rows.Select(row => row.Id), .. WriteRows, .. NearestRows.Select(row => row.Id)];

    public async Task RunAsync(CancellationToken cancellationToken)
    {
        using var clusters = new ClusterList();
        AddStores(clusters);
        foreach (var cluster in clusters)
        {
            await cluster.StartAsync(cancellationToken);
        }

        var data = new SearchData(settings.Keys);
        console.WriteLine($"{data.ProductCount:N0} products, {data.Vectors.Length:N0} vectors");
        Print("store", store => store.Cluster.Name);
        Print("load and index products", store => Time(() => store.LoadProducts(data)));
        foreach (var (id, create) in ProductQuery.Rows.Where(row => settings.IsSelected(row.Id)))
        {
            var sample = create(new Random(0));
            Print($"{id}: matches of a sample", store => $"{store.Count(sample):N0}");
            Compare(id, _stores, (store, random) => store.Find(create(random)), cancellationToken);
        }

        Print("memory", DescribeMemory);
        foreach (var id in WriteRows.Where(settings.IsSelected))
        {
            Compare(
                id,
                _stores,
                (store, random) =>
                    store.Write(random.Next(data.ProductCount), SearchData.CreateProduct(random.Next()), id == "write"),
                cancellationToken);
        }

        Print("load and index vectors", store => store.HasVectors ? Time(() => store.LoadVectors(data)) : "");
        foreach (var (id, groups) in NearestRows.Where(row => settings.IsSelected(row.Id)))
        {
            CompareNearest(id, groups, data, cancellationToken);
        }

        Print("memory with vectors", DescribeMemory);
        _stores.ForEach(store => store.Dispose());
        Print("restart, first filter; vectors", store => Restart(store, data, cancellationToken));
    }

    private static string Time(Action work)
    {
        var start = Stopwatch.GetTimestamp();
        work();
        return $"{Stopwatch.GetElapsedTime(start).TotalSeconds:0.00} s";
    }

    // Returns a file of /proc for the server and each of its children.
    private static IEnumerable<string> ReadAll(ISearchStore store, string file)
    {
        var id = store.Cluster.Processes[0].Id;
        var children = File.ReadAllText($"/proc/{id}/task/{id}/children");
        return $"{children}{id}".Split(' ').Select(each => TryRead($"/proc/{each}/{file}")).OfType<string>();

        static string? TryRead(string path)
        {
            try
            {
                return File.ReadAllText(path);
            }
            catch (IOException)
            {
                return null; // The child has ended.
            }
        }
    }

    // Pages that several processes share count once.
    private static string DescribeMemory(ISearchStore store)
    {
        var kilobytes = ReadAll(store, "smaps_rollup")
            .SelectMany(rollup => rollup.Split('\n'))
            .Where(line => line.StartsWith("Pss:", StringComparison.Ordinal))
            .Sum(line => long.Parse(line.AsSpan()[4..^2], CultureInfo.InvariantCulture));
        return $"{kilobytes / 1_024:N0} MiB";
    }

    // The times of a process itself, and of its children that have ended.
    private static double ReadCpuUs(ISearchStore store) => MicrosecondsPerTick * ReadAll(store, "stat")
        .SelectMany(stat => stat[stat.LastIndexOf(')')..].Split(' ')[12..16])
        .Sum(ticks => long.Parse(ticks, CultureInfo.InvariantCulture));

    private static string Restart(ISearchStore closed, SearchData data, CancellationToken cancellationToken)
    {
        // The pause lets the children of a killed PostgreSQL end.
        var started = closed.Cluster.MeasureCatchUpAsync(() => Thread.Sleep(2_000), cancellationToken).Result;
        using var store = closed.Connect();
        var start = Stopwatch.GetTimestamp();
        store.Find(ProductQuery.Rows[0].Create(new Random(0)));
        var filtered = $"{(started + Stopwatch.GetElapsedTime(start)).TotalSeconds:0.00} s";
        return store.HasVectors
            ? $"{filtered}; {Time(() => store.FindNearest(new(data.Vectors[0], Groups: 1, Group: 0), ef: 40))} more"
            : filtered;
    }

    private void AddStores(ClusterList clusters)
    {
        var cacheMb = settings.CacheSizeMb ?? DefaultCacheMb;
        clusters.Add(new KvStoreCluster(maxDelayMs: 0, followers: 0) { CacheSizeMb = cacheMb });
        _stores.Add(new RedisSearchStore(clusters[^1]));
        if (settings.Alone)
        {
            return;
        }

        var version = ServerProcess.GetNameAndVersion(PostgresServer.Executable)
            ?? throw new AnalysisException("The comparison needs postgres with pgvector on the PATH. Or use --alone.");
        var postgres = new PostgresServer(version, cacheMb);
        clusters.Add(postgres);
        _stores.Add(new PostgresSearchStore(postgres));
        if (settings.RediSearch is { } module)
        {
            clusters.Add(new RedisReplicationGroup("redis-server", "RediSearch", followers: 0)
            {
                Options = [.. RedisReplicationGroup.DurableOptions, "--loadmodule", Path.GetFullPath(module)],
            });
            _stores.Add(new RedisSearchStore(clusters[^1]));
        }
    }

    private void Print(string row, Func<ISearchStore, string> describe) =>
        console.WriteLine($"{row,-32}" + string.Concat(_stores.Select(store => $"{describe(store),32}")));

    // Each store searches with the fewest candidates that give it the recall.
    private void CompareNearest(string id, int groups, SearchData data, CancellationToken cancellationToken)
    {
        var queries = Enumerable.Range(data.Vectors.Length, 10 * RecallQueries)
            .Select(seed => new SearchData.NearestQuery(SearchData.CreateVector(seed), groups, seed % groups))
            .ToList();
        var expected = queries.Take(RecallQueries).Select(data.FindNearest).ToList();
        var stores = _stores.FindAll(store => store.HasVectors);
        var chosen = stores.ToDictionary(
            store => store.Cluster,
            store => Efs.Select(ef => (Ef: ef, Recall: MeasureRecall(store, ef)))
                .First(each => each.Recall >= MinRecall || each.Ef == Efs[^1]));
        Print($"{id}: recall", store =>
            chosen.TryGetValue(store.Cluster, out var each) ? $"{each.Recall:0.000} at ef {each.Ef}" : "");
        Compare(
            id,
            stores,
            (store, random) => store.FindNearest(queries[random.Next(queries.Count)], chosen[store.Cluster].Ef),
            cancellationToken);

        // As in a round, the connection is new, so PostgreSQL plans the query for this number of candidates.
        double MeasureRecall(ISearchStore store, int ef)
        {
            using var connection = store.Connect();
            return expected.Zip(queries)
                .Average(pair => connection.FindNearest(pair.Second, ef).Intersect(pair.First).Count() / 10.0);
        }
    }

    // The stores take turns. The first round warms them up.
    private void Compare(
        string row, List<ISearchStore> stores, Action<ISearchStore, Random> run, CancellationToken cancellationToken)
    {
        var rounds = Enumerable.Range(0, settings.Rounds + 1)
            .SelectMany(_ => stores, (round, store) => (store, Result: Measure(store, run, round, cancellationToken)))
            .Skip(stores.Count)
            .ToLookup(round => round.store, round => round.Result);
        Print(row, store => rounds[store].OrderBy(result => result.Rate).ToList() is [_, ..] results
            ? $"{results[results.Count / 2].Rate:N0}/s, {results[results.Count / 2].CpuUs:N0} µs CPU"
            : "");
    }

    private (double Rate, double CpuUs) Measure(
        ISearchStore store, Action<ISearchStore, Random> run, int round, CancellationToken cancellationToken)
    {
        var connections = Enumerable.Range(0, settings.Connections[0]).Select(_ => store.Connect()).ToList();
        connections.ForEach(connection => run(connection, new Random(0)));
        var seconds = round == 0 && store.Cluster is KvStoreCluster ? WarmUpSeconds : settings.Seconds;
        var cpuUs = ReadCpuUs(store);
        var time = Stopwatch.StartNew();
        var tasks = connections.Select((connection, number) => Task.Factory.StartNew(
            () =>
            {
                var random = new Random((round * connections.Count) + number);
                var count = 0;
                for (; time.Elapsed.TotalSeconds < seconds; count++)
                {
                    cancellationToken.ThrowIfCancellationRequested();
                    run(connection, random);
                }

                return count;
            },
            TaskCreationOptions.LongRunning));
        var total = Task.WhenAll(tasks).GetAwaiter().GetResult().Sum();
        var result = (total / time.Elapsed.TotalSeconds, (ReadCpuUs(store) - cpuUs) / total);
        connections.ForEach(connection => connection.Dispose());
        return result;
    }
}
