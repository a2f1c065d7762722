using KvStore.Analysis.Common;
using KvStore.Benchmarks.Stores;
using KvStore.Client;

namespace KvStore.Benchmarks;

/// <summary>Measures workloads on running systems, and loads each data set when it is first needed.</summary>
internal sealed class WorkloadRunner(IReadOnlyList<WorkloadSystem> systems, BenchSettings settings)
{
    private const int LoadConnections = 4;
    private const int MinLargeRequests = 100;
    private const double MaxRepeatableLatencyMs = 2000;

    // KvStore and Garnet are JIT-compiled, and need longer to reach their full speed than Redis and Valkey. Hot
    // code is compiled twice: to collect a profile, and then with it.
    private const double JitWarmUpRounds = 3;
    private const double NativeWarmUpRounds = 0.2;
    private const double FirstJitWarmUpRounds = 30; // The first read and the first write compile what all others share.
    private const double MixWarmUpRounds = 1.5; // For each workload in the mix.

    private readonly HashSet<(LocalCluster Cluster, DataSet Data)> _loaded = [];
    private readonly HashSet<(WorkloadSystem System, WorkloadKind Kind, bool HasWrites)> _compiled = [];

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

        // Round 0 is the warm-up, which is of no use to stores that are started for one round.
        var firstRound = workload.Kind == WorkloadKind.Transfer ? 1 : 0;
        for (var round = firstRound; round <= Math.Min(settings.Rounds, workload.MaxRounds); round++)
        {
            foreach (var cell in cells.Where(cell => cell.Error is null && !cell.Rounds.Exists(IsTooSlowToRepeat)))
            {
                try
                {
                    await PrepareAsync(cell.System, workload.Data, cancellationToken);
                    var plan = Plan(workload, cell.System, round);
                    var measurement = await MeasureAsync(workload, plan, cancellationToken);
                    if (round > 0 || (IsTooSlowToRepeat(measurement) && cell.System.Role != SystemRole.Reader))
                    {
                        cell.Rounds.Add(measurement);
                    }
                }
                catch (Exception e) when (e is AnalysisException or NodeException)
                {
                    cell.Error = e.Message;
                }
            }
        }

        return new WorkloadResult(workload, cells);
    }

    /// <summary>
    /// Sends KvStore a mix of many workloads' requests. .NET optimizes a method only seconds after its first call, and
    /// so later than a short round would end. The keys are then deleted, because the other stores lack those writes.
    /// </summary>
    public async Task WarmUpAsync(List<Workload> workloads, CancellationToken cancellationToken)
    {
        foreach (var system in systems.Where(system => system.Cluster.Store is KvStoreCluster))
        {
            try
            {
                await WarmUpAsync(system, workloads.FindAll(system.Runs), cancellationToken);
                await FlushAsync(system.Cluster.Store, cancellationToken);
            }
            catch (AnalysisException)
            {
                // A request that fails here fails again in its own row, which reports it.
            }
        }
    }

    private static Task<Measurement> SendAsync(
        Workload workload, WorkloadRound round, CancellationToken cancellationToken)
    {
        if (workload.RunRound is { } runRound)
        {
            return runRound(round, cancellationToken);
        }

        var system = round.System;
        var protocol = RedisProtocol.CreateFactory(
            (request, _) => workload.WritePipeline(request), system.Wait, round.Seed);
        var requests = Enumerable.Range(0, int.MaxValue);
        return round.MeasureAsync(system.EndPoint, protocol, requests, round.Duration, cancellationToken);
    }

    // A round lasts until every connection has its response, which takes a very slow system many times the planned
    // duration. Such a system is measured only once, even if that was the warm-up. Followers are not, because
    // they fill their caches in the warm-up.
    private static bool IsTooSlowToRepeat(Measurement measurement) => measurement.MedianMs > MaxRepeatableLatencyMs;

    private async Task WarmUpAsync(WorkloadSystem system, List<Workload> parts, CancellationToken cancellationToken)
    {
        if (parts.Count == 0)
        {
            return;
        }

        foreach (var part in parts)
        {
            await LoadAsync(system, part.Data, cancellationToken);
        }

        var duration = TimeSpan.FromSeconds(settings.Seconds * MixWarmUpRounds * parts.Count);
        var round = new WorkloadRound(system, Number: 0, settings.Connections[0], duration, Seed: -1);
        var mix = new Workload("", "", request => parts[request.Random.Next(parts.Count)].WriteRequest(request));
        await SendAsync(mix, round, cancellationToken);
        _compiled.UnionWith(parts.Select(part => (system, part.Kind, part.HasWrites)));
    }

    // With --commands, a store holds one large data set at a time, and has compacted it before the first measurement.
    private async Task PrepareAsync(WorkloadSystem system, DataSet? data, CancellationToken cancellationToken)
    {
        var store = system.Cluster.Store;
        if (!settings.Commands || data is not { RequestCount: >= MinLargeRequests } || _loaded.Contains((store, data)))
        {
            await LoadAsync(system, data, cancellationToken);
            return;
        }

        await FlushAsync(store, cancellationToken);
        await LoadAsync(system, data, cancellationToken);
        await ResourceUsage.ReadWhenIdleAsync(store, cancellationToken);
    }

    private async Task FlushAsync(LocalCluster store, CancellationToken cancellationToken)
    {
        await RedisReplicationGroup.ExecuteAsync(store.RedisEndPoint, "FLUSHALL", cancellationToken);
        _loaded.RemoveWhere(loaded => loaded.Cluster == store);
    }

    private async Task LoadAsync(WorkloadSystem system, DataSet? data, CancellationToken cancellationToken)
    {
        if (data is null || _loaded.Contains((system.Cluster.Store, data)))
        {
            return;
        }

        var round = new WorkloadRound(system, Number: 0, LoadConnections, TimeSpan.MaxValue, Seed: 0);
        var protocol = RedisProtocol.CreateFactory(data.WriteRequest, wait: null, round.Seed);
        var requests = Enumerable.Range(0, data.RequestCount);
        await round.MeasureAsync(system.EndPoint, protocol, requests, round.Duration, cancellationToken);
        _loaded.Add((system.Cluster.Store, data));
        await LoadAsync(system, data.WarmUp, cancellationToken);
    }

    private WorkloadRound Plan(Workload workload, WorkloadSystem system, int round)
    {
        var warmUpRounds = system.Cluster is RedisReplicationGroup or EtcdCluster ? NativeWarmUpRounds
            : _compiled.Add((system, workload.Kind, workload.HasWrites)) ? FirstJitWarmUpRounds
            : system.Role == SystemRole.Direct ? 1 // The leader has just been warmed up through the proxy.
            : JitWarmUpRounds;

        // All stores receive the same requests, but no store receives a sequence twice: repeated keys would be in
        // its cache, and a repeated PFADD would write nothing.
        var variant = systems.TakeWhile(other => other != system)
            .Count(other => other.Cluster.Store == system.Cluster.Store);
        var seed = workload.Id.Aggregate((round * 10) + variant, (hash, letter) => (31 * hash) + letter);
        var duration = TimeSpan.FromSeconds(settings.Seconds * (round == 0 ? warmUpRounds : 1));
        return new WorkloadRound(system, round, settings.Connections[0], duration, seed);
    }

    private async Task<Measurement> MeasureAsync(
        Workload workload, WorkloadRound round, CancellationToken cancellationToken)
    {
        if (workload.Kind == WorkloadKind.Transfer)
        {
            return await SendAsync(workload, round, cancellationToken);
        }

        // An application has a fixed number of jobs, so it is repeated for the length of the warm-up.
        var isApplication = workload.Kind == WorkloadKind.Application;
        var cluster = round.System.Cluster;
        var start = Stopwatch.GetTimestamp();
        ResourceUsage before;
        Measurement measurement;
        do
        {
            before = await ResourceUsage.Read(cluster).WithAllocationsAsync(cluster, cancellationToken);
            measurement = await SendAsync(workload, round, cancellationToken);
        }
        while (isApplication && round.Number == 0 && Stopwatch.GetElapsedTime(start) < round.Duration);

        // To wait for the compactions after each round of each command would take hours.
        var after = (workload.HasWrites && !settings.Commands) || isApplication
            ? await ResourceUsage.ReadWhenIdleAsync(cluster, cancellationToken)
            : await ResourceUsage.Read(cluster).WithAllocationsAsync(cluster, cancellationToken);
        return measurement with { Usage = after.Subtract(before, measurement.Requests) };
    }
}
