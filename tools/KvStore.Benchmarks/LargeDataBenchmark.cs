using KvStore.Analysis.Common;
using KvStore.Benchmarks.Stores;
using Spectre.Console;

namespace KvStore.Benchmarks;

/// <summary>
/// <c>--large-data</c>: measures data that is much larger than a node's cache. Each round of each build gets a new
/// cluster, and the builds take turns.
/// </summary>
internal sealed class LargeDataBenchmark(IAnsiConsole console, BenchSettings settings)
{
    // What a node has in a container of 1 GiB. A larger cache gets a larger heap.
    private const int DefaultCacheMb = 256;
    private const int HeapBesideCacheMb = 512;

    /// <summary>Runs the benchmark, and prints a table for each data set.</summary>
    /// <exception cref="AnalysisException">A request failed, or a node has exited.</exception>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        List<NodeBuild> builds = [new("KvStore", AppContext.BaseDirectory)];
        if (settings.Baseline is not null)
        {
            builds.Add(new NodeBuild("Baseline", settings.Baseline));
        }

        foreach (var data in settings.GetDataSets().Where(data => settings.IsSelected(data.Id)))
        {
            var results = builds.ConvertAll(_ => new List<LargeDataResult>());
            for (var round = 1; round <= settings.Rounds; round++)
            {
                foreach (var (build, rounds) in builds.Zip(results))
                {
                    console.WriteLine($"{build.Name}, round {round}: loading {data.Description}");
                    rounds.Add(await MeasureAsync(build, data, cancellationToken));
                }
            }

            WriteTable(data, builds, results);
        }
    }

    private async Task<LargeDataResult> MeasureAsync(
        NodeBuild build, LargeDataSet data, CancellationToken cancellationToken)
    {
        var cacheMb = settings.CacheSizeMb ?? DefaultCacheMb;
        using var cluster = new KvStoreCluster(maxDelayMs: 0, settings.Followers, build.Name)
        {
            BuildDirectory = build.Directory,
            CacheSizeMb = cacheMb,
            CommandTimeout = TimeSpan.FromSeconds(280), // KEYS can exceed the default.
            HeapLimitBytes = ((long)cacheMb + HeapBesideCacheMb) << 20,
        };
        using var proxy = new KvStoreProxy(cluster);
        await cluster.StartAsync(cancellationToken);
        await proxy.StartAsync(cancellationToken);
        try
        {
            return await new LargeDataRun(console, settings, data, cluster, proxy).RunAsync(cancellationToken);
        }
        catch (AnalysisException)
        {
            // The proxy's error would not say why a node is gone.
            cluster.Processes.ToList().ForEach(process => process.ThrowIfExited());
            throw;
        }
    }

    private void WriteTable(LargeDataSet data, List<NodeBuild> builds, List<List<LargeDataResult>> results)
    {
        var table = new Table()
            .Border(TableBorder.Rounded)
            .Title($"{data.Description}: {data.Bytes / 1e9:0.0#} GB")
            .Caption($"nodes: {settings.Followers + 1}; rounds: {settings.Rounds}")
            .AddColumn("median");
        string[] headers = [.. builds.Select(build => build.Name), .. builds.Skip(1).Select(_ => "ratio")];
        Array.ForEach(headers, header => table.AddColumn(header, column => column.RightAligned()));
        foreach (var (label, format, get) in LargeDataResult.Rows)
        {
            var medians = results.ConvertAll(rounds => SampleStatistics.Compute(rounds.Select(get)).Median);
            table.AddRow(
            [
                label,
                .. medians.Select(median => median.ToString(format, CultureInfo.InvariantCulture)),
                .. medians.Skip(1).Select(baseline => baseline > 0 ? $"{medians[0] / baseline:0.00}" : ""),
            ]);
        }

        console.Write(table);
    }

    private sealed record NodeBuild(string Name, string Directory);
}
