using KvStore.Node.Http;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>A client that reads a few keys in one command, on any node, and expects a linearizable result.</summary>
internal sealed class SimulatedReader(World world)
{
    /// <summary>Keeps starting reads without waiting for the earlier ones, so that some share a request.</summary>
    public void Start()
    {
        if (!world.IsStopping)
        {
            var machine = world.PickMachine();
            ReadRandomKeys(machine);
            world.Time.Schedule(world.PickDuration(world.Pick(5, 300)), () => ReadRandomKeys(machine));
            world.Time.Schedule(world.PickDuration(maxMs: 600), Start);
        }
    }

    /// <summary>Reads keys and some of their elements, and has the oracle check the result.</summary>
    /// <param name="consistency">A lease read is one of the reader endpoint; a linearizable one is over HTTP.</param>
    /// <returns>A task that completes if the client gets a result.</returns>
    public Task Read(Machine machine, ReadConsistency consistency, params string[] keys)
    {
        var knowledge = world.Oracle.CaptureClientKnowledge(keys);
        var choice = world.Random.Next();
        var answered = new TaskCompletionSource();
        List<KeyspaceRead.Key> reads = [];
        LogPosition position = default;
        var readAtMs = 0L;
        machine.Read(Execute, consistency, Check, usesIndex: consistency == ReadConsistency.Lease);
        return answered.Task;

        void Execute(Transaction txn)
        {
            reads.Clear();
            foreach (var key in keys)
            {
                var row = txn.Read(KeyName.Select(txn, key));
                reads.Add(new(key, Precondition.WithVersion(txn, row), ElementRead.Execute(txn, row, choice)));
            }

            position = txn.ReadPosition;
            readAtMs = txn.StartTimeMs;
        }

        void Check(long? leaderTerm)
        {
            world.Oracle.OnKeysRead(knowledge, reads, readAtMs, position);
            answered.SetResult();
        }
    }

    private void ReadRandomKeys(Machine machine)
    {
        var keys = Enumerable.Range(0, world.Pick(1, 1, 2, 4)).Select(_ => world.PickKey()).Distinct();
        _ = Read(machine, world.OneIn(4) ? ReadConsistency.Linearizable : ReadConsistency.Lease, [.. keys]);
    }
}
