using System.Net;
using KvStore.Analysis.Common;
using KvStore.Benchmarks.Stores;
using KvStore.Client;
using Spectre.Console;

namespace KvStore.Benchmarks;

/// <summary>
/// <c>--eviction</c>: compares the hit rates with Redis's, and writes that evict with writes that do not. Every
/// measurement gets a new cluster.
/// </summary>
internal sealed class EvictionBenchmark(IAnsiConsole console, BenchSettings settings)
{
    public const string HitRates = "hit-rates";
    public const string Writes = "writes";

    private const string RedisProgram = "redis-server";
    private const int KeysPerKeptKey = 10;
    private const int RequestsPerKeptKey = 15; // In each phase, after which the hit rate is steady.
    private const int ScannedKeysPerKeptKey = 3;
    private const int FailoverSeconds = 60;
    private const int CacheDatabase = 1;
    private const int WritesPerRequest = 16;

    private static readonly TimeSpan SampleInterval = TimeSpan.FromMilliseconds(50);

    private enum WriteMode
    {
        /// <summary>New keys, under <c>allkeys-lru</c> with the size of the first keys as the limit.</summary>
        Evicting,

        /// <summary>New keys, without a limit.</summary>
        Growing,

        /// <summary>The first keys again, without a limit, so the data stays as small as under the limit.</summary>
        Overwriting,
    }

    /// <summary>Runs the benchmark, and prints its tables.</summary>
    /// <exception cref="AnalysisException">A request failed, or a node has exited.</exception>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        if (settings.IsSelected(HitRates))
        {
            await CompareHitRatesAsync(cancellationToken);
        }

        if (settings.IsSelected(Writes))
        {
            await CompareWritesAsync(cancellationToken);
        }
    }

    private static Table CreateTable(string title, params string[] headers)
    {
        var table = new Table().Border(TableBorder.Rounded).Title(title).AddColumn("");
        Array.ForEach(headers, header => table.AddColumn(header, column => column.RightAligned()));
        return table;
    }

    private async Task CompareHitRatesAsync(CancellationToken cancellationToken)
    {
        var redisName = ServerProcess.GetNameAndVersion(RedisProgram)
            ?? throw new AnalysisException($"The hit rates need {RedisProgram} on the PATH. Or use --rows {Writes}.");
        var table = CreateTable(
            $"Hit rate (%), Zipfian over {settings.Keys:N0} keys", "keys kept", "steady", "with a scan", "failover");
        foreach (var policy in new[] { "allkeys-lru", "allkeys-lfu" })
        {
            console.WriteLine($"Measuring {policy}");
            using var server = new RedisReplicationGroup(RedisProgram, redisName, followers: 0) { Options = [] };
            await server.StartAsync(cancellationToken);
            var (keptCount, cells) = await MeasureHitsAsync(
                server, reader: null, policy, settings.Keys / KeysPerKeptKey, leaderId: null, cancellationToken);
            table.AddRow([$"{redisName}, {policy}", .. cells]);

            cells = await MeasureKvStoreHitsAsync(policy, keptCount, usesReaderEndpoint: false, cancellationToken);
            table.AddRow([$"KvStore, {policy}", .. cells]);
            cells = await MeasureKvStoreHitsAsync(policy, keptCount, usesReaderEndpoint: true, cancellationToken);
            table.AddRow([$"KvStore, {policy}, reader endpoint", .. cells]);
        }

        console.Write(table);
    }

    private async Task<string[]> MeasureKvStoreHitsAsync(
        string policy, int keptCount, bool usesReaderEndpoint, CancellationToken cancellationToken)
    {
        using var cluster = CreateCluster();
        using var proxy = new KvStoreProxy(cluster);
        await cluster.StartAsync(cancellationToken);
        await proxy.StartAsync(cancellationToken);
        await proxy.WaitForReadersAsync(cancellationToken);
        var reader = usesReaderEndpoint ? proxy.ReaderEndPoint : null;
        var leaderId = cluster.Processes[0].Id;
        return (await MeasureHitsAsync(proxy, reader, policy, keptCount, leaderId, cancellationToken)).Cells;
    }

    /// <param name="reader">Where the keys are read; null for where they are written.</param>
    /// <param name="leaderId">The process to kill for the last column; null for none.</param>
    private async Task<(int KeptCount, string[] Cells)> MeasureHitsAsync(
        LocalCluster store,
        IPEndPoint? reader,
        string policy,
        int keptCount,
        int? leaderId,
        CancellationToken cancellationToken)
    {
        var nominalCount = settings.Keys / KeysPerKeptKey;
        var requestCount = RequestsPerKeptKey * nominalCount;
        using var client = await CacheClient.ConnectAsync(
            store.RedisEndPoint, reader, settings.Keys, settings.ValueBytes);
        await client.LimitAsync(keptCount, policy);
        await client.RunAsync(requestCount, scannedKeys: 0, cancellationToken);
        var steady = await client.RunAsync(requestCount, scannedKeys: 0, cancellationToken);
        keptCount = (int)await client.CountKeysAsync();
        var withScan = await client.RunAsync(requestCount, ScannedKeysPerKeptKey * nominalCount, cancellationToken);
        double? afterFailover = null;
        if (leaderId is { } id)
        {
            using var leader = Process.GetProcessById(id);
            leader.Kill();
            afterFailover = await client.RunAsync(
                FailoverSeconds * CacheClient.RequestsPerSecond, scannedKeys: 0, cancellationToken);
        }

        return (keptCount, [$"{keptCount:N0}", $"{steady:0.0}", $"{withScan:0.0}", $"{afterFailover:0.0}"]);
    }

    private async Task CompareWritesAsync(CancellationToken cancellationToken)
    {
        var modes = settings.Alone ? [WriteMode.Evicting] : Enum.GetValues<WriteMode>();
        var rounds = modes.ToDictionary(mode => mode, _ => new List<WriteRound>());
        for (var round = 1; round <= settings.Rounds; round++)
        {
            console.WriteLine($"Measuring writes, round {round}");
            foreach (var mode in modes)
            {
                rounds[mode].Add(await MeasureWritesAsync(mode, cancellationToken));
            }
        }

        var table = CreateTable(
            $"Writes to a database of {settings.Keys:N0} keys",
            [.. modes.Select(mode => mode.ToString().ToLowerInvariant())]);
        AddMedians("keys written per second", round => round.KeysPerSecond);
        AddMedians("CPU per key, leader (µs)", round => round.LeaderCpuUs);
        AddMedians("p99 of a request (ms)", round => round.P99Ms);
        AddMedians("BullMQ jobs completed in database 0", round => round.JobCount);
        table.AddRow("peak size / limit", $"{rounds[WriteMode.Evicting].Max(round => round.PeakShare):0.000}");
        table.Caption($"nodes: {settings.Followers + 1}; rounds: {settings.Rounds} of {settings.Seconds} s");
        console.Write(table);

        void AddMedians(string label, Func<WriteRound, double> get)
        {
            var medians = Array.ConvertAll(modes, mode => SampleStatistics.Compute(rounds[mode].Select(get)).Median);
            if (medians is [> 0 and var evicting, .. var others])
            {
                var cells = others.Select(other => $"{other:#,0.#} (evicting: {evicting / other:0.00})");
                table.AddRow([label, $"{evicting:#,0.#}", .. cells]);
            }
        }
    }

    private KvStoreCluster CreateCluster() =>
        new(maxDelayMs: 0, settings.Followers) { CacheSizeMb = settings.CacheSizeMb };

    private async Task<WriteRound> MeasureWritesAsync(WriteMode mode, CancellationToken cancellationToken)
    {
        using var cluster = CreateCluster();
        await cluster.StartAsync(cancellationToken);
        var leader = KvStoreCluster.GetUrl(cluster.Nodes[0]);
        var random = new Random(1);
        var writtenCount = 0;
        var target = new BenchTarget(cluster.Name, cluster, RedisProtocol.CreateFactory(Write, wait: null, seed: 1));
        var connections = settings.Connections[0];
        var preloads = Enumerable.Repeat(0, settings.Keys / WritesPerRequest);
        Measurement.Preload(target, connections, preloads, cancellationToken);
        var limitBytes = await GetSizeAsync();
        if (mode == WriteMode.Evicting)
        {
            var change = new EvictionChange(CacheDatabase, $"{limitBytes}", "allkeys-lru");
            await KvStoreCluster.Client.SetEvictionAsync(leader, change, cancellationToken);
        }

        var cpuBeforeUs = cluster.Processes[0].GetCpuTimeUs();
        var writing = Task.Factory.StartNew(
            Measure, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        var jobs = RunJobsAsync(cluster, until: writing, cancellationToken);
        var peakBytes = 0L;
        while (await Task.WhenAny(writing, Task.Delay(SampleInterval, CancellationToken.None)) != writing)
        {
            peakBytes = Math.Max(peakBytes, await GetSizeAsync());
        }

        var result = await writing;
        var cpuUs = cluster.Processes[0].GetCpuTimeUs() - cpuBeforeUs;
        var rate = result.Throughput * WritesPerRequest;
        return result.FirstError is { } error
            ? throw new AnalysisException($"A write failed: {error}")
            : new(rate, cpuUs / (rate * settings.Seconds), result.P99Ms, (double)peakBytes / limitBytes, await jobs);

        Measurement Measure() => Measurement.Run(
            target,
            connections,
            Enumerable.Repeat(0, int.MaxValue),
            TimeSpan.FromSeconds(settings.Seconds),
            cancellationToken,
            stopsOnError: true);

        void Write(RequestWriter request, int _)
        {
            request.Command("SELECT", 1).Number(CacheDatabase);
            for (var i = 0; i < WritesPerRequest; i++)
            {
                // The same sequence of names starts again.
                if (mode == WriteMode.Overwriting && ++writtenCount % settings.Keys == 0)
                {
                    random = new Random(1);
                }

                request.WriteCommand("SET", 2).Name("key", random.Next()).RandomValue(settings.ValueBytes);
            }
        }

        async Task<long> GetSizeAsync()
        {
            var info = await KvStoreCluster.Client.GetEvictionAsync(leader, cancellationToken);
            return info.Databases[CacheDatabase].SizeBytes;
        }
    }

    // A round of BullMQ fails unless each of its jobs is completed.
    private async Task<long> RunJobsAsync(KvStoreCluster cluster, Task until, CancellationToken cancellationToken)
    {
        var count = 0L;
        while (settings.NodeModules is { } modules && !until.IsCompleted)
        {
            await ScriptRound.RunBullMqAsync(cluster.RedisEndPoint.Port, "together", modules, cancellationToken);
            count += ScriptRound.BullMqJobs;
        }

        return count;
    }

    private sealed record WriteRound(
        double KeysPerSecond, double LeaderCpuUs, double P99Ms, double PeakShare, long JobCount);
}
