using KvStore.Client;
using KvStore.Commands;
using KvStore.Node.Execution;
using KvStore.Node.Redis;
using KvStore.Node.Replication;
using KvStore.Node.Sharding;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>
/// Runs shards that a <see cref="DisasterOperator"/> loses, restores and replaces while slots move. Each node has the
/// real <see cref="SlotMover"/>, <see cref="ShardMonitor"/> and <see cref="ShardRouter"/>.
/// </summary>
internal sealed class DisasterSimulation
{
    private static readonly TimeSpan RecoveryTimeout = TimeSpan.FromMinutes(5);
    private static readonly TimeSpan ReturnDuration = TimeSpan.FromSeconds(10);

    private readonly World _world;
    private readonly List<SimulatedShard> _shards = [];
    private readonly ShardNetwork _network;
    private readonly DisasterOracle _oracle;
    private readonly DisasterOperator _operator;

    // For each node and address, since when its polls have reached a shard that knows of its shard's replacement.
    private readonly Dictionary<MoveContext, Dictionary<string, TimeSpan>> _contacts =
        new(ReferenceEqualityComparer.Instance);

    private TimeSpan _settledAt;
    private ulong _lastId;

    private DisasterSimulation(World world, SimulationPlan plan)
    {
        _world = world;
        _network = new ShardNetwork(world);
        _oracle = new DisasterOracle(world, _shards);
        _operator = new DisasterOperator(world, plan.NodeCount, _shards, _network, _oracle);
    }

    /// <inheritdoc cref="Simulation.Run"/>
    public static SimulationResult Run(SimulationPlan plan, InjectedBug bug, bool isTracing)
    {
        var world = new World(plan.Seed ^ (plan.Timing << 24), isTracing, nodeCount: 1);
        var simulation = new DisasterSimulation(world, plan);
        var failure = Simulation.CaptureFailure(bug, simulation.Run);
        var committed = simulation._shards.Sum(shard => shard.World.Oracle.CommitIndex);
        return new SimulationResult(failure, committed, world.Time.Now, [], world.Counts, world.TraceLines);
    }

    private static async Task<ShardInfo> DescribeAsync(ShardProcess process)
    {
        var map = await process.Context.ReadMapAsync();
        var slots = SetupReport.Describe(map?.Ranges ?? process.Router!.Options.InitialSlots);
        var (name, id, peers) = (process.Context.Shard, process.Context.ClusterId, process.Context.Peers);
        return new ShardInfo(name, id, map?.Id, slots, peers, Leader: "", LeaderUrl: null!, 0, 0, null, [])
        {
            MapBase64 = map?.ToBytes().ToByteArray(),
        };
    }

    private void Run()
    {
        _operator.CreateCluster();
        Tick();
        WaitUntilSettled();
        _operator.Start();
        _world.Time.RunUntil(_world.Time.Now + SimulationPlan.FaultPhaseDuration);
        _world.AreFaultsOver = true;
        WaitUntilSettled();
        _operator.StartAllRetired();
        _world.Time.RunUntil(_world.Time.Now + ReturnDuration);
        WaitUntilSettled();
    }

    private bool HasRecordedSuccessor(SimulatedShard other, SimulatedShard shard) =>
        shard.RetiredAt is not null
        && other.StoredMap!.FindMember(shard.Name) is { } member
        && (member.IsLost || _shards.SkipWhile(earlier => earlier != shard).Skip(1)
            .Any(later => member.ClusterId != "" && later.World.ClusterId == member.ClusterId));

    // Only a shard from another restore of the same backups has no successor, and so need not stop for good.
    private string? FindUnfenced() => _shards
        .Where(shard => shard is { RetiredAt: not null, StoppedAt: null, IsConfirmed: true, FencedAt: null })
        .Where(shard => _operator.Current.Exists(other => shard.Addresses.GetValueOrDefault(other.Name) == other
            && shard.StoredMap!.MemberNames.Contains(other.Name)
            && other.StoredMap!.DescendsFrom(shard.StoredMap)))
        .Select(shard => $"{shard} has not stopped for good")
        .FirstOrDefault();

    private void WaitUntilSettled()
    {
        for (var deadline = _world.Time.Now + RecoveryTimeout; (FindUnsettled() ?? FindUnfenced()) is { } unsettled;)
        {
            if (_world.Time.Now > deadline)
            {
                var problems = _operator.Current.Select(
                    shard => $"{shard}: {_network.FindProcess(shard.World.Leader)?.Problem}");
                _world.Oracle.Fail($"Convergence: {unsettled}. {string.Join(' ', problems)}");
            }

            _world.Time.RunUntil(_world.Time.Now + TimeSpan.FromSeconds(1));
        }
    }

    private string? FindUnsettled() => _oracle.FindUnsettled() ?? _operator.Current
        .Where(shard => _network.FindProcess(shard.World.Leader) is not { Router.Problem: null }
            || !shard.StoredMap!.MemberNames.SequenceEqual(_operator.Current.Select(member => member.Name).Order()))
        .Select(shard => $"{shard} does not serve, or has other members")
        .FirstOrDefault();

    private void Tick()
    {
        if (_shards.Exists(shard => shard.RetiredAt >= _settledAt) && FindUnsettled() is null)
        {
            _settledAt = _world.Time.Now;
        }

        foreach (var shard in _shards.Where(shard => shard.StoppedAt is null))
        {
            _network.Attach(shard.World, (machine, replica, tasks) => StartProcess(shard, machine, replica, tasks));
            Write(shard);
        }

        _world.Time.Schedule(ShardNetwork.AttachInterval, Tick);
    }

    private void Write(SimulatedShard shard)
    {
        var (slot, key) = DisasterOracle.Keys.ElementAt(_world.Random.Next(DisasterOracle.Keys.Count));
        if (_network.FindProcess(shard.World.Leader) is not { Router: { FirstCheck.IsCompleted: true } router } process
            || router.Locate(slot, out var owner) is not null
            || owner is not null)
        {
            return;
        }

        // This is the only exemption from Single Owner: a replaced shard may serve until its first contact.
        _world.Count(shard.RetiredAt is null ? "write" : "write to a replaced shard");
        if (_contacts[process.Context].Values.Any(at => at < _world.Time.Now))
        {
            _world.Oracle.Fail($"Single Owner: {shard} serves after it has met a shard that knows its successor.");
        }

        var request = Arguments.Create([.. new[] { "append", key, $"{++_lastId % 10}" }.Select(KeyName.ToBytes)]);
        var append = (DataCommand)BuiltInCommands.Table.Find(request[0].Span)!;
        shard.World.Leader!.Propose(
            new PendingCommand(KeyName.ToBytes(key), arrivedAt: 1)
            {
                Execute = txn => append.Handler(txn, request),
                Fingerprint = _lastId,
            },
            _ => { });
    }

    private ShardProcess StartProcess(SimulatedShard shard, Machine machine, Replica replica, SimulatedTasks tasks)
    {
        ShardRouter? router = null;
        var context = new MoveContext(
            shard.Name, replica, shard.World.Options.Limits, Send, (_, _) => { }, tasks, shard.World.Random, machine)
        {
            Address = shard.Options.Find(shard.Name)!.Entry,
            ConfiguredShards = [.. shard.Options.Shards.Select(address => address.Name)],
        };
        router = new ShardRouter(shard.Options, replica.Store, context.Loop, tasks);
        var mover = new SlotMover(context);
        var contacts = _contacts[context] = [];
        return new(context, mover, tasks, router, new(router, mover.Members, context, PollAsync, tasks, machine));

        Task<ShardResponse> Send(ShardRequest request, CancellationToken cancellationToken) =>
            router!.FindAddress(request.Receiver) is null
                ? Task.FromException<ShardResponse>(new MoveException(router.FindFault(request.Receiver)!))
                : _network.SendAsync(() => shard.Addresses.GetValueOrDefault(request.Receiver)?.World, request);

        async Task<ShardInfo> PollAsync(Uri url, CancellationToken cancellationToken)
        {
            var other = shard.Addresses.GetValueOrDefault(url.Host);
            var knowsSuccessor = other is { RetiredAt: null, IsConfirmed: true }
                && (shard.RetiredAt < _settledAt || HasRecordedSuccessor(other, shard))
                && context.LatestMap is { IsConfirmed: true } map
                && map.MemberNames.Contains(other.Name);
            var info = await _network.CallAsync(
                () => other?.World, () => new NodeException("No answer."), DescribeAsync);
            _ = knowsSuccessor ? contacts.TryAdd(url.Host, _world.Time.Now) : contacts.Remove(url.Host);
            return info;
        }
    }
}
