using Xunit.Abstractions;

namespace KvStore.Tests.Simulation;

/// <summary>Six nodes on one thread under faults of every kind; see docs/replication.md.</summary>
public sealed class SimulationTests(ITestOutputHelper output)
{
    private const int SeedsMin = 150;
    private const int SeedsMax = 3_000; // The rarest of what must happen does so once in a hundred seeds.

    private static readonly string[] MustHappen =
    [
        "write Success", "write Unknown", "write NotLeader", "write SessionLost", "write Unchanged",
        "success without commit",
        "latest read Ready", "latest read Late", "latest read NotLeader", "session read Ready", "session read Late",
        "value had ended", "ended value deleted", "settings changed", "decided elsewhere",
        "crash", "wipe", "freeze", "cut", "lost", "late duplicate", "died in an fsync", "clock jumps",
        "election", "StoppedLeading", "Truncated", "SnapshotInstalled", "VoterNamed", "Transferring", "Fetching",
        "ClockSet",
        "FormatRaised", "harm in a snapshot",
    ];

    [Fact]
    public void A_leader_elected_by_a_late_vote_may_lack_what_a_newer_term_has_committed() =>
        Assert.Null(Simulation.Run(464606582).Failure);

    [Fact]
    public void A_node_that_stands_still_right_after_its_start_does_not_believe_the_time_that_has_waited_for_it() =>
        Assert.Null(Simulation.Run(864010904).Failure);

    [Fact]
    public void Every_invariant_holds_under_every_seed()
    {
        var isGiven = int.TryParse(Environment.GetEnvironmentVariable("KVSTORE_SIMULATION_SEED"), out var given);
        var first = isGiven ? given : Random.Shared.Next(1 << 30);
        output.WriteLine($"Seeds from {first} on.");
        var counts = new SimulationCounts();
        var faults = new List<string>();
        var begun = 0;
        SeedRunner.Run(() => IsEnough() ? null : first + begun++, Run, Environment.ProcessorCount);
        output.WriteLine($"{counts}");
        Assert.True(faults.Count == 0, string.Join(Environment.NewLine, faults.Take(10)));
        Assert.All(MustHappen, what =>
            Assert.True(counts.Get(what) > 0, $"No {what} in {begun} seeds: they prove nothing about it."));

        bool IsEnough()
        {
            lock (counts)
            {
                return faults.Count > 0
                    || begun >= SeedsMax
                    || (begun >= SeedsMin && MustHappen.All(what => counts.Get(what) > 0));
            }
        }

        void Run(int seed)
        {
            var result = Simulation.Run(seed);
            lock (counts)
            {
                counts.Add(result.Counts);
                if (result.Failure is not null)
                {
                    faults.Add(
                        $"Seed {result.Seed}: {result.Failure}{Environment.NewLine}  {SimulateCommand.FormatReplayCommand(result.Seed)}");
                }
            }
        }
    }

    [Fact]
    public void The_same_seed_does_the_same_again()
    {
        var first = Simulation.Run(7, isTracing: true);
        var second = Simulation.Run(7, isTracing: true);

        Assert.Equal(first.Trace, second.Trace);
        Assert.NotEmpty(first.Trace);
    }
}
