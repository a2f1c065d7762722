using KvStore.Node.Replication;
using KvStore.Node.Sharding;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>Runs the real <see cref="SlotMover"/> on the nodes of shards, and carries their requests.</summary>
/// <param name="world">Has the clock and randomness. Until its faults are over, messages are lost or late.</param>
internal sealed class ShardNetwork(World world)
{
    public static readonly TimeSpan AttachInterval = TimeSpan.FromMilliseconds(250);
    public static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(6);

    private readonly Dictionary<Machine, ShardProcess> _processes = [];
    private readonly List<Task> _running = [];

    /// <summary>Starts a mover in each process of a shard that has none, and rethrows any task's exception.</summary>
    /// <remarks>A process is recognized by its replica, which also changes when a node reopens its store.</remarks>
    public void Attach(World shard, Func<Machine, Replica, SimulatedTasks, ShardProcess> create)
    {
        _running.Find(task => task.IsFaulted)?.GetAwaiter().GetResult();
        _running.RemoveAll(task => task.IsCompleted);
        foreach (var machine in shard.Machines)
        {
            if (machine.Replica is { } replica && FindProcess(machine) is null)
            {
                var tasks = new SimulatedTasks(world.Time, () => machine.Replica == replica);
                var process = create(machine, replica, tasks);
                _processes[machine] = process;
                Run(process, () => process.Mover.RunAsync(CancellationToken.None));
                Run(process, () => process.Monitor?.RunAsync(CancellationToken.None) ?? Task.CompletedTask);
            }
        }
    }

    /// <summary>Returns the process that runs on a machine now; null if there is none.</summary>
    public ShardProcess? FindProcess(Machine? machine) =>
        machine is not null && _processes.GetValueOrDefault(machine) is { } process
        && process.Context.Replica == machine.Replica
            ? process
            : null;

    /// <summary>Runs a function on any node that takes itself for the leader, which can be a deposed one.</summary>
    public void RunOnLeader(World? shard, Func<ShardProcess, Task> run, Action? onFailed = null)
    {
        var leaders = shard?.Machines.FindAll(machine => machine.IsLeader && FindProcess(machine) is not null);
        if (leaders is null or [])
        {
            onFailed?.Invoke();
            return;
        }

        var process = _processes[leaders[world.Random.Next(leaders.Count)]];
        if (world.OneIn(100))
        {
            process.Context.Pacer.OnWrites(count: 200, bytes: 0); // The next steps are throttled.
        }

        Run(process, async () =>
        {
            try
            {
                await run(process);
            }
            catch (Exception e) when (e is MoveException or StorageException)
            {
                onFailed?.Invoke();
            }
        });
    }

    /// <summary>Sends a request to the shard that is at an address whenever a copy of the request arrives.</summary>
    public Task<ShardResponse> SendAsync(Func<World?> findReceiver, ShardRequest request) =>
        CallAsync(findReceiver, () => new MoveException("No answer."), async process =>
        {
            request.IsFallingBehind |= world.OneIn(8);
            if (world.OneIn(8))
            {
                request.MaxHandoverBytes = 1;
            }

            process.Monitor?.OnRequest(request);
            var response = await process.Mover.HandleAsync(request);
            world.Count($"shard {request.Type} {response.Status}");
            return response;
        });

    /// <summary>Calls a function on a shard's leader, over the network.</summary>
    public Task<T> CallAsync<T>(
        Func<World?> findReceiver, Func<Exception> createFailure, Func<ShardProcess, Task<T>> handle)
    {
        var completion = new TaskCompletionSource<T>();
        Transmit(() => RunOnLeader(findReceiver(), HandleAsync, Fail));
        world.Time.Schedule(RequestTimeout, Fail);
        return completion.Task;

        async Task HandleAsync(ShardProcess process)
        {
            var response = await handle(process);
            Transmit(() => completion.TrySetResult(response));
        }

        void Transmit(Action deliver)
        {
            var isLost = !world.AreFaultsOver && world.OneIn(30);
            world.Time.Schedule(world.PickDuration(maxMs: 20), isLost ? Fail : deliver);
            if (!world.AreFaultsOver && world.OneIn(30))
            {
                world.Time.Schedule(world.PickDuration(maxMs: 10_000), deliver);
            }
        }

        void Fail() => _ = completion.Task.IsCompleted || completion.TrySetException(createFailure());
    }

    /// <summary>Has the operator start a random move between two shards, or sometimes cancel the current one.</summary>
    public void MoveOrCancel(World source, string target)
    {
        var map = source.Oracle.CommittedState.Catalog.Slots;
        if (map?.Move is { } move && world.OneIn(8))
        {
            RunOnLeader(source, process => process.Mover.Exporter.CancelAsync(move.Id, "By the operator."));
        }
        else if (map is { Move: null })
        {
            var quarters = world.Random.Next(1, 16);
            var slots = new SlotSet(slot => (quarters >> (slot >> 12) & 1) != 0 && map.Owns(slot));
            RunOnLeader(source, process => process.Mover.Exporter.StartAsync(target, slots, traceParent: ""));
        }
    }

    private void Run(ShardProcess process, Func<Task> run) =>
        process.Tasks.Schedule(TimeSpan.Zero, () => _running.Add(run()));
}

/// <summary>The sharding services of one simulated node. Those that are null do not run.</summary>
internal sealed record ShardProcess(
    MoveContext Context,
    SlotMover Mover,
    SimulatedTasks Tasks,
    ShardRouter? Router = null,
    ShardMonitor? Monitor = null)
{
    /// <summary>What <c>kvstore status</c> would show for the node's shard.</summary>
    public string Problem => Router?.Setup.Problem ?? Context.Problem ?? "";
}
