using KvStore.Analysis.Common;
using Spectre.Console;

namespace KvStore.Benchmarks;

/// <summary>
/// <c>--background</c>: times a backup and a move while the clients leave room for them, and measures the clients'
/// latency when they leave none. Each round of each build gets new shards.
/// </summary>
internal sealed class BackgroundBenchmark(IAnsiConsole console, BenchSettings settings)
{
    public static readonly string[] Rows = [Backup, Move];

    private const string Backup = "backup";
    private const string Move = "move";
    private const int ClientShard = 1;

    private static readonly TimeSpan LightInterval = TimeSpan.FromMilliseconds(100);

    private readonly List<(string Name, string Build, double Value)> _samples = [];

    /// <summary>Runs the benchmark, and prints its results.</summary>
    /// <exception cref="AnalysisException">A request failed, or a node has exited.</exception>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        string[] builds = [.. new[] { AppContext.BaseDirectory, settings.Baseline }.OfType<string>()];
        foreach (var row in Rows.Where(settings.IsSelected))
        {
            for (var round = 0; round < settings.Rounds; round++)
            {
                foreach (var build in round % 2 == 0 ? builds : Enumerable.Reverse(builds))
                {
                    await (row == Backup ? BackUpAsync(build, cancellationToken) : MoveAsync(build, cancellationToken));
                }
            }
        }

        var table = new Table().Border(TableBorder.Rounded).Title("Medians of the rounds");
        table.AddColumns(settings.Baseline is null ? ["", "this build"] : ["", "this build", "baseline", "ratio"]);
        foreach (var row in _samples.GroupBy(sample => sample.Name))
        {
            var values = row.ToLookup(sample => sample.Build, sample => sample.Value);
            var medians = Array.ConvertAll(builds, build => SampleStatistics.Compute(values[build]).Median);
            string[] ratio = medians is [var own, var baseline] ? [$"{own / baseline:0.00}"] : [];
            table.AddRow([row.Key, .. medians.Select(median => $"{median:0.0}"), .. ratio]);
        }

        console.Write(table);
    }

    private static void ThrowIfFailed(Measurement clients)
    {
        if (clients.FirstError is { } error)
        {
            throw new AnalysisException($"{clients.Errors} writes have failed. First error: {error}");
        }
    }

    private async Task BackUpAsync(string build, CancellationToken cancellationToken)
    {
        var backups = Directory.CreateTempSubdirectory("kvstore-backups-");
        try
        {
            using var pair = new ShardPair(settings, build);
            await pair.StartAsync(cancellationToken, ("BACKUP_URL", backups.FullName));
            pair.Load(cancellationToken);
            await pair.SettleAsync(cancellationToken);
            var watch = Stopwatch.StartNew();
            await BackUpOnceAsync(cancellationToken);
            Record("backup of an idle shard, s", build, watch.Elapsed.TotalSeconds);
            await MeasureFullLoadAsync(pair, build, "a backup", BackUpOnceAsync, cancellationToken);

            Task BackUpOnceAsync(CancellationToken token) =>
                pair.Nodes.CreateBackupAsync(pair.GetUrl(ClientShard), token);
        }
        finally
        {
            backups.Delete(recursive: true);
        }
    }

    private async Task MoveAsync(string build, CancellationToken cancellationToken)
    {
        using var pair = new ShardPair(settings, build);
        await pair.StartAsync(cancellationToken);
        pair.Load(cancellationToken);
        await pair.SettleAsync(cancellationToken);
        var moving = pair.MoveAsync(ShardPair.LoadedSlots, cancellationToken);
        var clients = await pair.WriteAsync(ClientShard, connections: 1, moving, cancellationToken, LightInterval);
        Record("move beside 10 writes per second, s", build, (await moving).TotalSeconds);
        ThrowIfFailed(clients);
        await pair.WaitForDeletionAsync(cancellationToken);
        await pair.SettleAsync(cancellationToken);
        await MeasureFullLoadAsync(pair, build, "a move", MoveOnceAsync, cancellationToken);

        async Task MoveOnceAsync(CancellationToken token)
        {
            await pair.MoveAsync(ShardPair.LoadedSlots, token);
            await pair.WaitForDeletionAsync(token);
        }
    }

    // The work is repeated if it ends before the measurement does.
    private async Task MeasureFullLoadAsync(
        ShardPair pair,
        string build,
        string name,
        Func<CancellationToken, Task> work,
        CancellationToken cancellationToken)
    {
        var duration = TimeSpan.FromSeconds(settings.Seconds);
        await MeasureP99Async(Task.Delay(duration, cancellationToken)); // A warm-up.
        var beforeMs = await MeasureP99Async(Task.Delay(duration, cancellationToken));
        Record($"p99 of writes before {name}, ms", build, beforeMs);
        using var end = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        end.CancelAfter(duration);
        Record($"p99 of writes during {name}, ms", build, await MeasureP99Async(RepeatAsync(end.Token)));

        async Task<double> MeasureP99Async(Task until)
        {
            var clients = await pair.WriteAsync(ClientShard, settings.Connections[0], until, cancellationToken);
            await until;
            ThrowIfFailed(clients);
            return clients.P99Ms;
        }

        async Task RepeatAsync(CancellationToken token)
        {
            try
            {
                while (true)
                {
                    await work(token);
                }
            }
            catch (OperationCanceledException) when (token.IsCancellationRequested)
            {
                // The measurement is over.
            }
        }
    }

    private void Record(string name, string build, double value)
    {
        _samples.Add((name, build, value));
        console.WriteLine($"{(build == settings.Baseline ? "baseline" : "this build")}: {name}: {value:0.0}");
    }
}
