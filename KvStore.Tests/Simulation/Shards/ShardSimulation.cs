using KvStore.Node.Execution;
using KvStore.Node.Replication;
using KvStore.Node.Sharding;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>
/// Runs several clusters on one clock, each with its own faults and its own oracle, and the real
/// <see cref="SlotMover"/> on every node. An operator keeps starting and canceling moves.
/// </summary>
internal sealed class ShardSimulation(List<World> shards)
{
    // Further pages earn no time, so that a snapshot without an end times out.
    private const int MaxPages = 2_000;

    private static readonly TimeSpan LivenessWorkloadDuration = TimeSpan.FromSeconds(15);
    private static readonly TimeSpan MoveTimeout = TimeSpan.FromMinutes(10);

    private readonly World _world = shards[0];
    private readonly ShardNetwork _network = new(shards[0]);

    // A low one makes moves shift the expiry times.
    private readonly long _maxClockSkewMs = shards[0].Pick(100, 1_000, 20_000);

    // A page can be as small as one row here, and each waits for the target's simulated lag. This is the most that one
    // copy can have waited during WaitForMoves. It is no sum, so a copy that keeps starting over still times out.
    private long _copyLagMs;

    /// <inheritdoc cref="Simulation.Run"/>
    public static SimulationResult Run(SimulationPlan plan, InjectedBug bug, bool isTracing)
    {
        var shards = new List<World>();
        var seeds = new Random(plan.Seed ^ (plan.Timing << 24));
        for (var number = 1; number <= plan.ShardCount; number++)
        {
            shards.Add(new World(seeds.Next(), isTracing, plan.NodeCount, plan.SpareCount, shards.FirstOrDefault())
            {
                Shard = $"shard{number}",
                Workloads = plan.Workloads,
            });
        }

        var injectors = shards.ConvertAll(shard => new FaultInjector(shard));
        var failure = Simulation.CaptureFailure(bug, () => new ShardSimulation(shards).Run(plan, injectors));
        var faults = injectors.SelectMany(injector => injector.Injected).OrderBy(fault => fault.Planned.Number);
        var committed = shards.Sum(shard => shard.Oracle.CommitIndex);
        return new SimulationResult(
            failure, committed, shards[0].Time.Now, [.. faults], shards[0].Counts, shards[0].TraceLines);
    }

    private static void Start(World shard, SimulationPlan plan)
    {
        Simulation.RandomizeParameters(shard, plan);

        // A move takes dozens of round trips, and should mostly end within the fault phase.
        if (!shard.OneIn(5))
        {
            shard.Options = shard.Options with { MaxDelayMs = 0 };
            shard.Network.MaxDelayMs = Math.Min(shard.Network.MaxDelayMs, 10);
        }

        if (plan.Workloads.Contains(Workload.Backups))
        {
            BackupWorkload.StartRandom(shard);
        }

        if (plan.Workloads.Contains(Workload.Eviction))
        {
            new SimulatedEvictionOperator(shard).Start();
        }

        if (plan.Workloads.Contains(Workload.StateComparison))
        {
            shard.Divergences.StartComparing();
        }

        shard.Machines.ForEach(machine => shard.Time.Schedule(shard.PickDuration(maxMs: 2_000), machine.Start));
    }

    private void Run(SimulationPlan plan, List<FaultInjector> injectors)
    {
        _world.Trace($"Seed {plan.Seed} has {plan}");
        var oracle = new ShardOracle(shards, _maxClockSkewMs);
        foreach (var (number, shard) in shards.Index())
        {
            Start(shard, plan);
            injectors[number].Start(plan.Schedule.Where(fault => fault.Seed % shards.Count == number));
        }

        var clients = new SimulatedClusterClients(shards);
        clients.Start();
        AttachMovers(oracle);
        Operate();
        _world.Time.RunUntil(SimulationPlan.FaultPhaseDuration);
        shards.ForEach(shard => shard.AreFaultsOver = true);
        if (plan.HasLivenessPhase)
        {
            RunLivenessPhase(plan, injectors, FindUnfinished);
        }

        foreach (var shard in shards)
        {
            shard.IsStopping = true;
            shard.Network.MaxDelayMs = 1;
            Simulation.Heal(shard);
        }

        WaitForMoves("Convergence: without faults", FindUnfinished);
        shards.ForEach(Simulation.HealAndConverge);
        clients.CheckCounters();

        string? FindUnfinished() => oracle.FindUnfinished() ?? clients.FindUnfinished();
    }

    // Each shard keeps only a healthy quorum. More moves start, and all must end while the faults last.
    private void RunLivenessPhase(SimulationPlan plan, List<FaultInjector> injectors, Func<string?> findUnfinished)
    {
        injectors.ForEach(injector => injector.RepairAll());
        shards.ForEach(Simulation.Heal);
        var faults = shards.Zip(injectors, (shard, injector) => new PermanentFaults(shard, injector)).ToList();
        var cores = shards.Zip(faults, (shard, own) => own.Start(plan) ?? new HealthyCore(shard, [])).ToList();
        var stopAt = _world.Time.Now + LivenessWorkloadDuration;
        WaitForMoves("Availability: with a healthy quorum in each shard", () =>
        {
            foreach (var (shard, core) in shards.Zip(cores))
            {
                shard.IsStopping = _world.Time.Now >= stopAt;
                shard.Machines.FindAll(node => node.IsLeader)
                    .ForEach(leader => core.TryLowerUnreachableWriteQuorum(leader));
            }

            var isHealthy = !cores.Exists(core => core.HasLostStore);
            return !_world.IsStopping ? "the operator goes on" : isHealthy ? findUnfinished() : null;
        });
        faults.ForEach(own => own.End());
    }

    // A move can need the repairs of an operator, and keeps the logs from settling.
    private void WaitForMoves(string premise, Func<string?> findUnfinished)
    {
        var startedAt = _world.Time.Now;
        _copyLagMs = 0;
        while (findUnfinished() is { } unfinished)
        {
            var timeout = MoveTimeout + TimeSpan.FromMilliseconds(_copyLagMs);
            if (_world.Time.Now > startedAt + timeout)
            {
                _world.Oracle.Fail($"{premise}, after {timeout.TotalSeconds:F0} s {unfinished}.");
            }

            shards.ForEach(Simulation.RepairByHand);
            _world.Time.RunUntil(_world.Time.Now + TimeSpan.FromSeconds(1));
        }
    }

    private void AttachMovers(ShardOracle oracle)
    {
        foreach (var shard in shards)
        {
            oracle.SampleClocks(shard, shard.Oracle.CommittedState.Catalog.Slots?.Move);
            _network.Attach(shard, (machine, replica, tasks) => StartProcess(shard, machine, replica, tasks));
            if (shard.Leader is { Replica.Store.State.LogTail.Catalog.Slots: null, PendingWriteCount: < 3 } leader)
            {
                AssignSlots(shard, leader);
            }
        }

        _world.Time.Schedule(ShardNetwork.AttachInterval, () => AttachMovers(oracle));
    }

    // A third shard starts without slots. DisasterSimulation covers how shards get their maps.
    private void AssignSlots(World shard, Machine leader)
    {
        SlotRange[] halves = [new(0, 8_191, "shard1"), new(8_192, 16_383, "shard2")];
        var map = new SlotMap("map", shard.Shard, halves) { ConfirmedBy = leader.Replica!.Raft.ClusterId }
            .WithMembers(shards.Select(member => new ShardMember(member.Shard, "")));
        leader.Propose(
            new PendingCommand(key: default, arrivedAt: 0) { Execute = txn => txn.TryAssignSlots(map) }, _ => { });
    }

    private ShardProcess StartProcess(World shard, Machine machine, Replica replica, SimulatedTasks tasks)
    {
        var context = new MoveContext(
            shard.Shard, replica, shard.Options.Limits, Send, (_, _) => { }, tasks, shard.Random, machine)
        {
            MaxClockSkewMs = _maxClockSkewMs,
            HasBackedUp = index => shard.Backups?.GetAgent(machine.Name).HasBackedUp(index) != false,
        };
        return new ShardProcess(context, new SlotMover(context), tasks);

        Task<ShardResponse> Send(ShardRequest request, CancellationToken cancellationToken)
        {
            var lagMs = replica.Raft.Settings?.MaxDelayMs ?? 0L;
            _copyLagMs = Math.Max(_copyLagMs, Math.Min(request.Page, MaxPages) * lagMs);
            return _network.SendAsync(() => shards.Single(other => other.Shard == request.Receiver), request);
        }
    }

    private void Operate()
    {
        if (_world.IsStopping)
        {
            return;
        }

        var source = _world.Pick<World>([.. shards]);
        var target = _world.Pick<World>([.. shards.Except([source])]);
        _network.MoveOrCancel(source, target.Shard);
        _world.Time.Schedule(_world.PickDuration(maxMs: 5_000), Operate);
    }
}
