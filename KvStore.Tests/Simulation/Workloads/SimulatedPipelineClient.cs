using KvStore.Node.Execution;

namespace KvStore.Tests.Simulation;

/// <summary>A client that sends bursts of writes and reads of one key without waiting for their results.</summary>
internal sealed class SimulatedPipelineClient(World world)
{
    private const string Key = "pipelined";
    private const ulong ClientId = 200;

    private ulong _lastId = ClientId << 32;

    public void Start()
    {
        if (world.IsStopping)
        {
            return;
        }

        var operations = Enumerable.Range(0, world.Pick(3, 6, 12))
            .Select(_ => world.Pick(KeyOperation.Put, KeyOperation.Get));
        Send(world.Leader ?? world.PickMachine(), TimeSpan.FromMilliseconds(world.Pick(0, 1, 20)), [.. operations]);
        world.Time.Schedule(world.PickDuration(maxMs: 2_000), Start);
    }

    /// <summary>Sends one pipeline as a Redis connection does, and has the oracle check its order.</summary>
    /// <param name="gap">The time between two commands, in which the log can fill up or drain.</param>
    public void Send(Machine machine, TimeSpan gap, params KeyOperation[] operations)
    {
        var replica = machine.Replica;
        var pipeline = new CommandPipeline();
        var results = new SortedList<int, (SimulatedCommand Command, WriteResult Result)>();
        Submit(position: 0);

        void Submit(int position)
        {
            if (position == operations.Length || replica is null || machine.Replica != replica || world.IsStopping)
            {
                return;
            }

            var isExpensive = world.Workloads.Contains(Workload.LongRunningCommands) && world.OneIn(8);
            var command = new SimulatedCommand(
                ++_lastId, [(Key, operations[position])], RequiresCommit: true, IsExpensive: isExpensive);
            var knowledge = world.Oracle.CaptureClientKnowledge(Key);
            var pending = command.ToPendingCommand(pipeline: pipeline);
            machine.Propose(pending, result =>
            {
                world.Oracle.OnWriteResult(machine, command, knowledge, result);
                results[position] = (command, result);
                world.Oracle.CheckPipelineOrder(Key, results.Values);
            });
            world.Time.Schedule(gap, () => Submit(position + 1));
        }
    }
}
