using KvStore.Analysis.Common;
using KvStore.Benchmarks.Stores;
using KvStore.Client;

namespace KvStore.Benchmarks;

/// <summary>Measures workloads on running systems, and loads each data set when it is first needed.</summary>
internal sealed class WorkloadRunner(IReadOnlyList<WorkloadSystem> systems, BenchSettings settings)
{
    private const int LoadConnections = 4;
    private const double MaxRepeatableLatencyMs = 2000;

    // KvStore and Garnet are JIT-compiled, and need longer to reach their full speed than Redis and Valkey. Hot
    // code is compiled twice: to collect a profile, and then with it.
    private const double JitWarmUpRounds = 3;
    private const double NativeWarmUpRounds = 0.2;
    private const double FirstJitWarmUpRounds = 30; // The first read and the first write compile what all others share.

    private readonly HashSet<(LocalCluster Cluster, DataSet Data)> _loaded = [];
    private readonly HashSet<(WorkloadSystem System, bool HasWrites)> _compiled = [];

    /// <summary>
    /// Measures a workload in interleaved rounds, so that drift in the machine's speed affects all systems equally.
    /// A system's errors are recorded in its cell, and do not stop the run.
    /// </summary>
    public async Task<WorkloadResult> RunAsync(Workload workload, CancellationToken cancellationToken)
    {
        var cells = systems
            .Where(system => system.Runs(workload))
            .Select(system => new WorkloadCell(workload, system))
            .ToList();

        // Round 0 is the warm-up.
        for (var round = 0; round <= settings.Rounds; round++)
        {
            foreach (var cell in cells.Where(cell => cell.Error is null && !cell.Rounds.Exists(IsTooSlowToRepeat)))
            {
                try
                {
                    await LoadAsync(cell.System, workload.Data, cancellationToken);
                    await RunRoundAsync(workload, cell, round, cancellationToken);
                }
                catch (Exception e) when (e is AnalysisException or NodeException)
                {
                    cell.Error = e.Message;
                }
            }
        }

        return new WorkloadResult(workload, cells);
    }

    // Applies a load, and then waits for the followers, whose backlog would slow down the next system's measurement.
    private static async Task<Measurement> MeasureAsync(
        WorkloadSystem system,
        Func<IProtocol> createProtocol,
        int connections,
        int maxRequests,
        TimeSpan duration,
        CancellationToken cancellationToken)
    {
        var target = new BenchTarget(system.Name, system.Cluster, system.EndPoint, createProtocol);
        var requests = Enumerable.Range(0, maxRequests);
        var measurement = Measurement.Run(target, connections, requests, duration, cancellationToken);
        await system.Cluster.Store.WaitForFollowersAsync(cancellationToken);
        return measurement.Errors == 0
            ? measurement
            : throw new AnalysisException(
                $"{measurement.Errors:N0} requests to {system.Name} failed. First error: {measurement.FirstError}");
    }

    // A round lasts until every connection has its response, which takes a very slow system many times the planned
    // duration. Such a system is measured only once, even if that was the warm-up.
    private static bool IsTooSlowToRepeat(Measurement measurement) => measurement.MedianMs > MaxRepeatableLatencyMs;

    private async Task LoadAsync(WorkloadSystem system, DataSet? data, CancellationToken cancellationToken)
    {
        if (data is null || _loaded.Contains((system.Cluster.Store, data)))
        {
            return;
        }

        await MeasureAsync(
            system,
            RedisProtocol.CreateFactory(data.WriteRequest, wait: null, seed: 0),
            LoadConnections,
            data.RequestCount,
            TimeSpan.MaxValue,
            cancellationToken);
        _loaded.Add((system.Cluster.Store, data));
        await LoadAsync(system, data.WarmUp, cancellationToken);
    }

    private async Task RunRoundAsync(
        Workload workload, WorkloadCell cell, int round, CancellationToken cancellationToken)
    {
        var system = cell.System;
        var warmUpRounds = system.Cluster is RedisReplicationGroup ? NativeWarmUpRounds
            : _compiled.Add((system, workload.HasWrites)) ? FirstJitWarmUpRounds
            : JitWarmUpRounds;

        // All stores receive the same requests, but no store receives a sequence twice: repeated keys would be in
        // its cache, and a repeated PFADD would write nothing.
        var variant = systems.TakeWhile(other => other != system)
            .Count(other => other.Cluster.Store == system.Cluster.Store);
        var seed = workload.Id.Aggregate((round * 10) + variant, (hash, letter) => (31 * hash) + letter);
        var cluster = system.Cluster;
        var before = await ResourceUsage.Read(cluster).WithAllocationsAsync(cluster, cancellationToken);
        var measurement = workload.BullMqMode is { } mode
            ? await BullMqRound.RunAsync(cluster.RedisEndPoint.Port, mode, settings.NodeModules!, cancellationToken)
            : await MeasureAsync(
                system,
                RedisProtocol.CreateFactory((request, _) => workload.WritePipeline(request), system.Wait, seed),
                settings.Connections[0],
                maxRequests: int.MaxValue,
                TimeSpan.FromSeconds(settings.Seconds * (round == 0 ? warmUpRounds : 1)),
                cancellationToken);

        // To wait for the compactions after each round of each command would take hours.
        var after = (workload.HasWrites && !settings.Commands) || workload.BullMqMode is not null
            ? await ResourceUsage.ReadWhenIdleAsync(cluster, cancellationToken)
            : await ResourceUsage.Read(cluster).WithAllocationsAsync(cluster, cancellationToken);
        if (round > 0 || IsTooSlowToRepeat(measurement))
        {
            cell.Rounds.Add(measurement with { Usage = after.Subtract(before, measurement.Requests) });
        }
    }
}
