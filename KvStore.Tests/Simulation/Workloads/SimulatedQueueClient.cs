using KvStore.Node.Execution;
using KvStore.Node.Replication;

namespace KvStore.Tests.Simulation;

/// <summary>A producer that pushes to lists, or a consumer that blocks on them.</summary>
/// <param name="clientId">Differs from that of every other client.</param>
internal sealed class SimulatedQueueClient(World world, int clientId)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(200);

    private uint _requestCount;
    private string? _leaderId;

    /// <summary>Starts a producer and some consumers. In some runs the lists are mostly empty, in others not.</summary>
    public static void StartAll(World world)
    {
        const int ProducerId = 100;
        new SimulatedQueueClient(world, ProducerId).Produce(maxIntervalMs: world.Pick(200, 1_000, 4_000));
        var consumerCount = world.Pick(1, 3, 7);
        for (var i = 1; i <= consumerCount; i++)
        {
            new SimulatedQueueClient(world, ProducerId + i).Consume();
        }
    }

    /// <summary>Submits a blocking pop, and has the oracle observe it until it completes.</summary>
    /// <param name="timeout">When the client cancels the command; null for the end of the simulation.</param>
    /// <param name="onFinished">Receives the result, or null if the node has crashed.</param>
    public void Pop(Machine machine, string[] keys, TimeSpan? timeout = null, Action<WriteResult?>? onFinished = null)
    {
        var isExpensive = world.Workloads.Contains(Workload.LongRunningCommands) && world.OneIn(8);
        var pop = new BlockingPop(CreateId(), keys, isExpensive);
        var knowledge = world.Oracle.CaptureClientKnowledge(keys);
        var replica = machine.Replica;
        var isFinished = false;
        machine.Propose(pop.Pending, result =>
        {
            isFinished = true;
            world.Oracle.OnPopResult(machine, pop, knowledge, result);
            onFinished?.Invoke(result);
        });
        if (timeout is { } delay)
        {
            world.Time.Schedule(delay, Cancel);
        }

        Poll();

        void Cancel()
        {
            if (!isFinished && !pop.IsCanceled && machine.Replica == replica)
            {
                pop.IsCanceled = true;
                machine.Post(current => current.CancelBlocking(pop.Pending));
            }
        }

        void Poll()
        {
            if (isFinished)
            {
                return;
            }

            if (replica is null || machine.Replica != replica)
            {
                onFinished?.Invoke(null);
                return;
            }

            world.Oracle.CheckBlocked(machine, pop);
            if (world.IsStopping)
            {
                Cancel();
            }

            world.Time.Schedule(PollInterval, Poll);
        }
    }

    private void Produce(int maxIntervalMs)
    {
        if (world.IsStopping)
        {
            return;
        }

        var machine = PickLeader();
        _leaderId = null; // Until the node responds.
        var ttlMs = world.Workloads.Contains(Workload.Expiration) ? world.Pick(0, 0, 0, 500) : 0;
        var command = new SimulatedCommand(CreateId(), [.. PickKeys().Select(key => (key, KeyOperation.Push))], ttlMs);
        var knowledge = world.Oracle.CaptureClientKnowledge(command.Keys);
        machine.Propose(command.ToPendingCommand(), result =>
        {
            world.Oracle.OnWriteResult(machine, command, knowledge, result);
            FollowRedirect(machine, result);
        });
        world.Time.Schedule(world.PickDuration(maxIntervalMs), () => Produce(maxIntervalMs));
    }

    private void Consume()
    {
        if (world.IsStopping)
        {
            return;
        }

        var machine = PickLeader();
        TimeSpan? timeout = world.OneIn(3) ? null : world.PickDuration(world.Pick(10, 500, 5_000));
        Pop(machine, PickKeys(), timeout, result =>
        {
            FollowRedirect(machine, result);
            world.Time.Schedule(world.PickDuration(maxMs: 500), Consume);
        });
    }

    private void FollowRedirect(Machine machine, WriteResult? result) => _leaderId = result switch
    {
        WriteResult.NotLeader redirect => redirect.LeaderId,
        WriteResult.Success or WriteResult.Unchanged => machine.Name,
        _ => null,
    };

    private string[] PickKeys()
    {
        var database = world.UsesDatabases ? world.Random.Next(2) : 0;
        var keys = world.Pick<string[]>(["queue"], ["queue"], ["urgent"], ["urgent", "queue"]);
        return Array.ConvertAll(keys, key => KeyName.Create(database, key));
    }

    private Machine PickLeader() => _leaderId is null ? world.PickMachine() : world.GetMachine(_leaderId);

    private ulong CreateId() => ((ulong)clientId << 32) + ++_requestCount;
}
