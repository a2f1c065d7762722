using KvStore.Analysis.Common;
using KvStore.Benchmarks.Stores;
using Spectre.Console;

namespace KvStore.Benchmarks;

/// <summary><c>--turns</c>: measures one client's <c>SET</c>s beside others that pipeline expensive writes.</summary>
internal sealed class TurnsBenchmark(IAnsiConsole console, BenchSettings settings)
{
    private const int CommandsPerPipeline = 50;
    private const int MembersPerCommand = 1_000;

    /// <summary>Runs the benchmark and prints its results.</summary>
    /// <exception cref="AnalysisException">A store did not start, or has refused a write.</exception>
    public async Task RunAsync(CancellationToken cancellationToken)
    {
        using ClusterList clusters = [];
        var systems = await new WorkloadBenchmark(console, settings).StartSystemsAsync(clusters, cancellationToken);
        systems.RemoveAll(system => system.Wait is not null);
        var table = new Table()
            .Border(TableBorder.Rounded)
            .Title($"One client's SET beside pipelines of ZADDs with {MembersPerCommand:N0} members")
            .Caption($"median and range of {settings.Rounds} rounds of {settings.Seconds} s")
            .AddColumns("", "loads", "SET, median ms", "SET, slowest ms", "ZADDs per second");
        var seed = 0;
        foreach (var loads in settings.Connections)
        {
            var rounds = systems.ConvertAll(_ => new List<(Measurement Set, Measurement Load)>());
            for (var round = 0; round <= settings.Rounds; round++, seed++)
            {
                foreach (var (system, results) in systems.Zip(rounds))
                {
                    results.Add(await MeasureAsync(system, loads, seed, cancellationToken));
                }
            }

            foreach (var (system, results) in systems.Zip(rounds))
            {
                var measured = results[1..]; // The first round warms up the JIT compiler.
                table.AddRow(
                    system.Name,
                    $"{loads}",
                    SampleStatistics.FormatRange(measured.ConvertAll(result => result.Set.MedianMs)),
                    SampleStatistics.FormatRange(measured.ConvertAll(result => result.Set.MaxMs)),
                    SampleStatistics.FormatRange(
                        measured.ConvertAll(result => result.Load.Throughput * CommandsPerPipeline)));
            }
        }

        console.Write(table);
    }

    private static void WritePipeline(RequestWriter request, int seed)
    {
        for (var command = 0; command < CommandsPerPipeline; command++)
        {
            request.WriteCommand("ZADD", 1 + (2 * MembersPerCommand)).Name("set", seed);
            for (var member = 0; member < MembersPerCommand; member++)
            {
                request.Number(request.Random.Next()).RandomName("member", int.MaxValue);
            }
        }
    }

    private async Task<(Measurement Set, Measurement Load)> MeasureAsync(
        WorkloadSystem system, int loads, int seed, CancellationToken cancellationToken)
    {
        var load = RedisProtocol.CreateFactory((request, _) => WritePipeline(request, seed), wait: null, seed);
        var set = RedisProtocol.CreateWrite(replicas: 0, valueBytes: 100);
        var results = await Task.WhenAll(RunAsync(set, connections: 1), RunAsync(load, loads));
        await ResourceUsage.ReadWhenIdleAsync(system.Cluster, cancellationToken);
        return results.FirstOrDefault(result => result.Errors > 0) is { } failed
            ? throw new AnalysisException($"{system.Name} has refused a write: {failed.FirstError}")
            : (results[0], results[1]);

        Task<Measurement> RunAsync(Func<IProtocol> createProtocol, int connections) => Task.Run(
            () => Measurement.Run(
                new BenchTarget(system.Name, system.Cluster, createProtocol),
                connections,
                Enumerable.Range(0, int.MaxValue),
                TimeSpan.FromSeconds(settings.Seconds),
                cancellationToken),
            cancellationToken);
    }
}
