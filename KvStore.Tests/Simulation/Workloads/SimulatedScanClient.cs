using KvStore.Node.Execution;
using KvStore.Node.Http;
using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Tests.Simulation;

/// <summary>A client that lists a database and reads each key and some of its elements, all in one command.</summary>
internal sealed class SimulatedScanClient(World world)
{
    // One for each mode that a read can go through, and a few for changes of the leader and of the log.
    private const int MaxRuns = 8;

    public void Start()
    {
        if (!world.IsStopping)
        {
            var machine = world.OneIn(2) ? world.Leader ?? world.PickMachine() : world.PickMachine();
            Scan(machine, world.Pick(ReadConsistency.Lease, ReadConsistency.Linearizable), !world.OneIn(4));
            world.Time.Schedule(world.PickDuration(maxMs: 1_500), Start);
        }
    }

    /// <param name="isExpensive">Whether the read needs a dedicated thread.</param>
    public void Scan(Machine machine, ReadConsistency consistency, bool isExpensive)
    {
        var database = world.UsesDatabases ? world.Random.Next(KeyName.DatabaseCount) : 0;
        var choice = world.Random.Next();
        var runCount = 0;
        KeyspaceRead? read = null;
        var knowledge = world.Oracle.CaptureClientKnowledge(database);
        var usesIndex = consistency == ReadConsistency.Lease
            && world.Workloads.Contains(Workload.FollowerReads)
            && world.OneIn(2);
        machine.Read(Execute, consistency, term => world.Oracle.OnScan(read!, term > 0 ? knowledge : null), usesIndex);

        void Execute(Transaction txn)
        {
            if (++runCount > MaxRuns)
            {
                world.Time.Schedule(TimeSpan.Zero, () => world.Oracle.Fail("Availability: writes starve a read."));
            }

            txn.Budget.Steps += isExpensive ? ExecutionPolicy.MaxSharedThreadSteps + 1 : 0;
            txn.Select(database);
            var keys = new List<KeyspaceRead.Key>();
            foreach (var (key, _) in txn.Keyspace.Scan(txn.Keyspace.GetRange()))
            {
                var row = txn.Read(key.Span);
                var name = KeyName.Create(database, KeyName.ToText(key.Span));
                keys.Add(new(name, Precondition.WithVersion(txn, row), ElementRead.Execute(txn, row, choice)));
            }

            read = new KeyspaceRead(database, txn.StartTimeMs, keys, txn.Keyspace.Count().Keys, txn.ReadPosition);
        }
    }
}
