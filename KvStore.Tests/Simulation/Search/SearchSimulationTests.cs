using KvStore.Node.Replication;
using KvStore.Search;

namespace KvStore.Tests.Simulation;

/// <summary>Search indexes in the deterministic simulation.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class SearchSimulationTests
{
    private const int SeedsPerRound = 20;
    private const int MaxSeeds = 400;

    private static readonly string[] CreateIndex = "FT.CREATE hashes PREFIX 1 a: SCHEMA n NUMERIC".Split(' ');

    private static readonly string[] RequiredEvents =
    [
        "index rows checked", "index built", "index built by a later leader", "indexed key evicted",
        "indexed key swept", "local search", "linearizable search", "transactional search",
        "search refused during a build", "search of copied vectors",
        "FT.ALTER", "FT.ALIASUPDATE", "FT.DROPINDEX", "FT.DROPINDEX DD",
    ];

    private static IEnumerable<SimulationPlan> Plans => Enumerable.InfiniteSequence(1, 1)
        .Select(SimulationPlan.Create)
        .Where(plan => plan.Workloads.Contains(Workload.Search));

    [Fact]
    public void Indexes_and_queries_agree_with_the_documents_for_a_fixed_range_of_seeds()
    {
        var counts = new SimulationCounts();
        foreach (var plans in Plans.Take(MaxSeeds).Chunk(SeedsPerRound))
        {
            SeedRunner.Run(plans.Select(plan => plan.Seed), RunSeed, Environment.ProcessorCount);
            if (RequiredEvents.All(name => counts.Get(name) > 0))
            {
                break;
            }
        }

        Assert.All(RequiredEvents, name => Assert.True(counts.Get(name) > 0, $"No '{name}' in {MaxSeeds} seeds."));

        void RunSeed(int seed)
        {
            var plan = SimulationPlan.Create(seed);
            var result = Simulation.Run(plan);
            Assert.True(result.Failure is null, $"{result.Failure}\n  {SimulateCommand.FormatReplayCommand(plan)}");
            lock (counts)
            {
                counts.Add(result.Counts);
            }
        }
    }

    [Fact]
    public void A_run_converges_with_a_restored_field_whose_TTL_has_outlasted_a_step_of_the_wall_clocks() =>
        Assert.Null(Simulation.Run(SimulationPlan.Create(830_004_623)).Failure);

    [Fact]
    public void A_seed_with_search_always_produces_the_same_trace()
    {
        var plan = Plans.First();

        Assert.Equal(Simulation.Run(plan, isTracing: true).Trace, Simulation.Run(plan, isTracing: true).Trace);
    }

    [Fact]
    public void The_next_leader_finishes_a_build()
    {
        var limits = new IndexBuildLimits { MaxKeysAtOnce = 1, MaxKeysPerStep = 1 };
        var cluster = new Scenario(configure: options => options with { IndexBuildLimits = limits });
        var client = StartClient(cluster);
        string[][] documents = [.. Enumerable.Range(0, 8).Select(n => new[] { "HSET", $"a:{n}", "n", $"{n}" })];
        client.Write(cluster.World.Leader!, database: 0, [.. documents, CreateIndex]);
        cluster.Wait(1.5);
        client.Search(cluster.World.Leader!, database: 0, "hashes", ReadConsistency.Linearizable, choice: 0);
        cluster.Wait(0.1);

        cluster.Crash("leader");
        cluster.WaitUntil(() => cluster.World.Counts.Get("index built by a later leader") == 1);
        client.Search(cluster.World.Leader!, database: 0, "hashes", ReadConsistency.Linearizable, choice: 0);
        cluster.Wait(2);

        Assert.Equal(1, cluster.World.Counts.Get("search refused during a build"));
        Assert.Equal(1, cluster.World.Counts.Get("linearizable search"));
    }

    /// <summary>The scenario of <see cref="InjectedBug.IndexMissesUpdate"/>.</summary>
    internal static void RenameIndexedKey(Scenario cluster)
    {
        var client = StartClient(cluster);
        client.Write(cluster.World.Leader!, database: 0, [CreateIndex, ["HSET", "a:1", "n", "1"]]);
        cluster.Wait(0.1);
        client.Write(cluster.World.Leader!, database: 0, [["RENAME", "a:1", "a:2"]]);
        cluster.Wait(0.1);
    }

    /// <summary>The scenario of <see cref="InjectedBug.IndexedWriteOvertakes"/>.</summary>
    internal static void SearchLaggingFollower(Scenario cluster)
    {
        var client = StartClient(cluster);
        var follower = cluster.World.GetMachine("follower1");
        client.Write(cluster.World.Leader!, database: 0, [CreateIndex]);
        cluster.ChangeSettings(settings => settings with { MaxDelayMs = 1_000 });
        for (var number = 0; number < 20; number++)
        {
            cluster.Wait(0.05);
            client.Write(cluster.World.Leader!, database: 0, [["HSET", $"a:{number}", "n", "1"]]);
            client.Search(follower, database: 0, "hashes", ReadConsistency.Local, choice: 0);
        }

        cluster.Wait(1);
    }

    private static SimulatedSearchClient StartClient(Scenario cluster)
    {
        new IndexRowCheck(cluster.World).Start();
        return new SimulatedSearchClient(cluster.World, new SearchRequests(cluster.World.Random, [0, 1]));
    }
}
