using KvStore.Node.Backups;
using KvStore.Node.ExactlyOnce;
using KvStore.Node.Execution;
using KvStore.Node.Replication;

namespace KvStore.Tests.Simulation;

/// <summary>Deterministic simulation of clusters under random faults. See docs/testing.md.</summary>
public sealed class SimulationTests(ITestOutputHelper output)
{
    private const int SeedsPerRound = 150;
    private const int MaxSeeds = 3_000; // The rarest required event occurs in about one seed out of 100.

    // A run proves nothing about an event that never occurred, so rounds are added until each of these has.
    private static readonly string[] RequiredEvents =
    [
        .. Enum.GetValues<Fault>().Select(InjectedFault.GetCountName),
        $"write {nameof(WriteResult.Success)}",
        $"write {nameof(WriteResult.Unknown)}",
        $"write {nameof(WriteResult.NotLeader)}",
        $"write {nameof(WriteResult.SessionLost)}",
        $"write {nameof(WriteResult.Unchanged)}",
        $"latest read {ReadOutcome.Ready}",
        $"latest read {ReadOutcome.TimedOut}",
        $"latest read {ReadOutcome.NotLeader}",
        $"session read {ReadOutcome.Ready}",
        $"session read {ReadOutcome.TimedOut}",
        "lease read without waiting",
        "lease read waits for commit",
        "lease read waits for round",
        $"{ReadConsistency.Lease} read under an index",
        $"{ReadConsistency.Linearizable} read under an index",
        $"read index {ReadOutcome.TimedOut}",
        $"read index {ReadOutcome.NotLeader}",
        $"read index commit wait {ReadOutcome.Ready}",
        $"read index commit wait {ReadOutcome.NotLeader}",
        "success without commit",
        "write refused by quota",
        "expired key read",
        "expired key deleted",
        "elements read",
        "watch events",
        "watch events of a large write",
        "watch opened ahead of its node",
        $"watch resume {ReadOutcome.Ready}",
        "watch lost to compaction",
        "watch lost to a flush or swap",
        "blocked client checked",
        $"blocking pop {nameof(WriteResult.Success)}",
        $"blocking pop {nameof(WriteResult.Unchanged)}",
        "keyspace read",
        "linearizable long read",
        "local long read",
        $"pipelined {KeyOperation.Get} {nameof(WriteResult.Unchanged)}",
        $"pipelined {KeyOperation.Put} {nameof(WriteResult.Rejected)}",
        "write recovered",
        "unlogged reply recovered",
        "large reply recovered",
        $"recovery {nameof(RecoveryResult.Unavailable)}",
        "lock renewed",
        "lock found expired",
        $"{SimulatedLockClient.HashKey} renewed",
        $"{SimulatedLockClient.HashKey} found expired",
        "expired field deleted",
        "all keys deleted",
        "databases swapped",
        "database flushed",
        "abandoned key deleted",
        "key evicted",
        "write refused by limit",
        "cache eviction",
        "row loaded",
        "unindexed apply",
        "long-running command",
        "fragment Last",
        "fragment Cancel",
        "crash",
        "crash during fsync",
        "wipe",
        "replica halted",
        "read of damaged data",
        "store set aside",
        "process pause",
        "partition",
        "lost message",
        "late duplicate",
        "fault during snapshot",
        "election",
        "voter added",
        "voter removed",
        "learner removed",
        "voter demoted",
        "read replica promoted",
        "read replica removed",
        nameof(RaftEvent.SnapshotSendResumed),
        "lost nodes removed",
        "removed node returns late",
        "fault during membership change",
        "ComparisonCompleted",
        "StateDiverged",
        "StateDisputed",
        "disk rolled back",
        nameof(RaftEvent.StaleStoreDetected),
        "backup restored",
        "garbled backup object",
        nameof(BackupLog.BackupGap),
        nameof(BackupLog.BackupsPruned),
        nameof(RaftEvent.SteppedDown),
        nameof(RaftEvent.LogTruncated),
        nameof(RaftEvent.SnapshotInstalled),
        nameof(RaftEvent.LearnerPromoted),
        nameof(RaftEvent.LeadershipTransferStarted),
        nameof(RaftEvent.LogFetchStarted),
        nameof(RaftEvent.ClusterTimeInitialized),
        "WallClocksStepped",
        nameof(RaftEvent.FormatUpgraded),
    ];

    // The seeds are fixed, so that a rare schedule cannot fail an unrelated change. .ci/nightly explores new seeds.
    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public void All_guarantees_hold_for_a_fixed_range_of_seeds()
    {
        var counts = new SimulationCounts();
        var outages = new Outages();
        var failures = new List<string>();
        foreach (var seeds in Enumerable.Range(1, MaxSeeds).Chunk(SeedsPerRound))
        {
            SeedRunner.Run(seeds, RunSeed, Environment.ProcessorCount);
            Assert.True(failures.Count == 0, string.Join(Environment.NewLine, failures.Take(10)));
            if (RequiredEvents.All(name => counts.Get(name) > 0))
            {
                break;
            }
        }

        output.WriteLine($"{counts}{Environment.NewLine}{outages}");
        Assert.All(RequiredEvents, name => Assert.True(counts.Get(name) > 0, $"No '{name}' in {MaxSeeds} seeds."));

        // The bound of Availability is for the worst case, so it would not notice that all failovers became slower.
        Assert.InRange(outages.GetPercentile(50), 0, 2);
        Assert.InRange(outages.GetPercentile(90), 0, 8);
        Assert.InRange(outages.GetPercentile(100), 0, 15);

        void RunSeed(int seed)
        {
            var result = Simulation.Run(SimulationPlan.Create(seed));
            lock (counts)
            {
                counts.Add(result.Counts);
                outages.Add(seed, result);
                if (result.Failure is not null)
                {
                    var replayCommand = SimulateCommand.FormatReplayCommand(SimulationPlan.Create(seed));
                    failures.Add($"Seed {seed}: {result.Failure}{Environment.NewLine}  {replayCommand}");
                }
            }
        }
    }

    [Fact]
    public void The_same_seed_produces_the_same_trace()
    {
        var first = Simulation.Run(SimulationPlan.Create(7), isTracing: true);
        var second = Simulation.Run(SimulationPlan.Create(7), isTracing: true);

        Assert.Equal(first.Trace, second.Trace);
        Assert.NotEmpty(first.Trace);
    }
}
