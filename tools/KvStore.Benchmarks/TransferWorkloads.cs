using System.Text.Json;
using KvStore.Analysis.Common;
using KvStore.Benchmarks.Stores;

namespace KvStore.Benchmarks;

/// <summary>
/// The rows of <c>--commands</c> that copy a whole data set: an export and a backup beside Redis's <c>SAVE</c>, and an
/// import and a restore beside a Redis that starts on an RDB file. A request is a key.
/// </summary>
/// <remarks>
/// A round starts stores of its own, because the others hold the keys of the other workloads. It measures all four
/// operations, because the import verifies the export, and the restore the backup.
/// </remarks>
internal sealed class TransferWorkloads(BenchSettings settings, int keyCount)
{
    private const string Id = "transfers";
    private const int SmallKeyCount = 10;
    private const int LoadConnections = 4;
    private const string RedisProgram = "redis-server";

    private static readonly (string Title, Func<Results, Measurement> Select)[] Operations =
    [
        ("export vs. SAVE", results => results.Export),
        ("import vs. RDB load", results => results.Import),
        ("backup vs. SAVE", results => results.Backup),
        ("restore vs. RDB load", results => results.Restore),
    ];

    private readonly Dictionary<(WorkloadSystem System, int Round), Task<Results>> _rounds = [];

    /// <summary>Returns the workloads. Each small one precedes its large one, which has only one round.</summary>
    public static IEnumerable<Workload> Create(BenchSettings settings)
    {
        (string Name, TransferWorkloads Rounds, int MaxRounds)[] sizes =
            [("small", new(settings, SmallKeyCount), settings.Rounds), ("large", new(settings, settings.Keys), 1)];
        return
            from operation in Operations
            from size in sizes
            select new Workload(Id, $"{operation.Title}, {size.Name}", WorkloadKind.Transfer, async (round, token) =>
                operation.Select(await size.Rounds.GetResultsAsync(round, token)))
            {
                MaxRounds = size.MaxRounds,
            };
    }

    private static async Task<string> CountKeysAsync(LocalCluster cluster, CancellationToken cancellationToken) =>
        (await RedisReplicationGroup.ExecuteAsync(cluster.RedisEndPoint, "DBSIZE", cancellationToken)).TrimStart(':');

    private Task<Results> GetResultsAsync(WorkloadRound round, CancellationToken cancellationToken)
    {
        if (!_rounds.TryGetValue((round.System, round.Number), out var results))
        {
            results = RunAsync(round.System.Cluster.Store, cancellationToken);
            _rounds.Add((round.System, round.Number), results);
        }

        return results;
    }

    private async Task<Results> RunAsync(LocalCluster store, CancellationToken cancellationToken)
    {
        var folder = Directory.CreateTempSubdirectory("kvstore-transfers-");
        try
        {
            return store is KvStoreCluster kvStore
                ? await RunKvStoreAsync(kvStore, folder.FullName, cancellationToken)
                : await RunRedisAsync(store.Name, folder.FullName, cancellationToken);
        }
        finally
        {
            folder.Delete(recursive: true);
        }
    }

    private async Task<Results> RunKvStoreAsync(
        KvStoreCluster model, string folder, CancellationToken cancellationToken)
    {
        var file = Path.Combine(folder, "dump.rdb");
        var backups = Directory.CreateDirectory(Path.Combine(folder, "backups")).FullName;
        Measurement export, backup;
        using (var source = CreateCluster())
        {
            source.Settings.Add(("BACKUP_URL", backups));
            await StartAndLoadAsync(source, cancellationToken);
            var leader = KvStoreCluster.GetUrl(source.Nodes[0]);
            export = await TimeAsync(source, () => RunToolAsync("export", file, "--node", $"{source.Nodes[0]}"));
            backup = await TimeAsync(source, () => KvStoreCluster.Client.CreateBackupAsync(leader, cancellationToken));
        }

        var restore = await TimeAsync(cluster: null, async () =>
        {
            var directory = Path.Combine(folder, "restored");
            var output = await RunToolAsync("backup", "restore", "--url", backups, "--data", directory, "--json");
            VerifyKeyCount("restore", $"{JsonElement.Parse(output).GetProperty("key_count")}");
        });

        using var target = CreateCluster();
        await target.StartAsync(cancellationToken);
        var import = await TimeAsync(target, () => RunToolAsync("import", file, "--to", $"{target.RedisEndPoint}"));
        VerifyKeyCount("import", await CountKeysAsync(target, cancellationToken));
        return new Results(export, import, backup, restore);

        KvStoreCluster CreateCluster() => new(maxDelayMs: 0, settings.Followers, model.Name)
        {
            BuildDirectory = model.BuildDirectory,
            CacheSizeMb = model.CacheSizeMb,
        };

        Task<string> RunToolAsync(params string[] arguments) =>
            ExternalProgram.RunToolAsync(model, arguments, cancellationToken);
    }

    private async Task<Results> RunRedisAsync(string name, string folder, CancellationToken cancellationToken)
    {
        using var source = new RedisReplicationGroup(RedisProgram, name, followers: 0) { Options = ["--dir", folder] };
        await StartAndLoadAsync(source, cancellationToken);
        var save = await TimeAsync(
            source, () => RedisReplicationGroup.ExecuteAsync(source.RedisEndPoint, "SAVE", cancellationToken));

        using var target = new RedisReplicationGroup(RedisProgram, name, followers: 0) { Options = source.Options };
        var load = await TimeAsync(cluster: null, async () =>
        {
            await target.StartAsync(cancellationToken);
            await target.WaitUntilAsync(HasLoadedAsync, "the file was not loaded", cancellationToken);
        });
        load = load with { Usage = ResourceUsage.Read(target).Subtract(default, keyCount) };
        VerifyKeyCount("load", await CountKeysAsync(target, cancellationToken));
        return new Results(Export: save, Import: load, Backup: save, Restore: load);

        async Task<bool> HasLoadedAsync(CancellationToken token) =>
            !(await CountKeysAsync(target, token)).StartsWith("-LOADING", StringComparison.Ordinal);
    }

    private async Task StartAndLoadAsync(LocalCluster cluster, CancellationToken cancellationToken)
    {
        await cluster.StartAsync(cancellationToken);
        var data = WorkloadCatalog.CreateStringData(keyCount, settings.ValueBytes);
        var protocol = RedisProtocol.CreateFactory(data.WriteRequest, wait: null, seed: 0);
        var target = new BenchTarget(cluster.Name, cluster, protocol);
        Measurement.Preload(target, LoadConnections, Enumerable.Range(0, data.RequestCount), cancellationToken);
        if (keyCount > SmallKeyCount)
        {
            await ResourceUsage.ReadWhenIdleAsync(cluster, cancellationToken); // Compactions would slow the export.
        }
    }

    // The cluster is null if none runs while the operation starts.
    private async Task<Measurement> TimeAsync(LocalCluster? cluster, Func<Task> operation)
    {
        var before = cluster is null ? default : ResourceUsage.Read(cluster);
        var start = Stopwatch.GetTimestamp();
        await operation();
        var elapsed = Stopwatch.GetElapsedTime(start);
        return new(keyCount, keyCount / elapsed.TotalSeconds, elapsed.TotalMilliseconds, elapsed.TotalMilliseconds)
        {
            Usage = cluster is null ? default : ResourceUsage.Read(cluster).Subtract(before, keyCount),
        };
    }

    private void VerifyKeyCount(string operation, string count)
    {
        if (count != $"{keyCount}")
        {
            throw new AnalysisException($"The {operation} should result in {keyCount} keys, but the count is {count}.");
        }
    }

    private sealed record Results(Measurement Export, Measurement Import, Measurement Backup, Measurement Restore);
}
