namespace KvStore.Tests.Simulation;

/// <summary>
/// Tests availability under partial network partitions. Up to isomorphism there are 156 connectivity graphs of six
/// nodes, and in 137 of them some node reaches a majority. Each of those is tested with the preferred leader in every
/// distinct position. A normal run tests every third case; KVSTORE_ALL_PARTITIONS=1 tests all.
/// </summary>
public sealed class PartitionTests(ITestOutputHelper output)
{
    private const int NodeCount = 6;

    // A graph is a bit mask over this array.
    private static readonly (int A, int B)[] AllLinks =
    [
        .. from a in Enumerable.Range(0, NodeCount)
           from b in Enumerable.Range(a + 1, NodeCount - a - 1)
           select (a, b),
    ];

    [Fact]
    [Trait(Speed.Trait, Speed.Slow)]
    public void If_any_node_reaches_a_majority_writes_resume_and_the_leader_is_stable()
    {
        var cases = EnumerateCases();
        Assert.Equal(137, cases.DistinctBy(testCase => testCase.Graph).Count());
        Assert.Equal(500, cases.Count);

        var stride = Environment.GetEnvironmentVariable("KVSTORE_ALL_PARTITIONS") == "1" ? 1 : 3;
        var selected = Enumerable.Range(0, cases.Count).Where(number => number % stride == 0).ToList();
        var longestOutageSeconds = 0.0;
        var failures = new List<string>();
        SeedRunner.Run(selected, RunCase, Environment.ProcessorCount);

        output.WriteLine($"{selected.Count} partitions; the longest outage was {longestOutageSeconds:0.0} s.");
        Assert.True(
            failures.Count == 0,
            $"{failures.Count} partitions failed: {string.Join(Environment.NewLine, failures.Take(10))}");

        void RunCase(int number)
        {
            var (graph, preferredLeader) = cases[number];
            var outageSeconds = 0.0;
            var failure = Simulation.CaptureFailure(
                InjectedBug.None, () => outageSeconds = RunPartition(graph, preferredLeader, seed: number));
            lock (failures)
            {
                longestOutageSeconds = Math.Max(longestOutageSeconds, outageSeconds);
                if (failure is not null)
                {
                    failures.Add($"Case {number}, with links {string.Join(", ", GetLinks(graph))}: {failure}");
                }
            }
        }
    }

    // Returns the duration of the write outage in seconds.
    private static double RunPartition(int graph, int preferredLeader, int seed)
    {
        var cluster = new Scenario(writeQuorum: 1, seed: seed + 1);
        var world = cluster.World;
        var names = world.Machines.ConvertAll(machine => machine.Name);
        (names[0], names[preferredLeader]) = (names[preferredLeader], names[0]);

        // Up to two nodes miss the writes before the partition, and may need a snapshot to catch up.
        var lagging = names.Where(_ => world.OneIn(3)).Take(2).ToHashSet();
        world.Network.Filter =
            (_, to, message) => !lagging.Contains(to) || message is not EntriesMessage { Count: > 0 };
        cluster.Write("leader", count: world.Pick(1, 5, 40));
        world.Network.Filter = null;
        cluster.KeepOnlyLinks(
            isSilent: seed % 2 == 0, [.. GetLinks(graph).Select(link => (names[link.A], names[link.B]))]);
        var outageSeconds = cluster.AssertWritesResume();

        cluster.Wait(20); // Leadership may move once more, to the preferred leader.
        var term = world.Leader!.Replica!.Raft.Term;
        cluster.Wait(40);
        cluster.AssertWritesResume();
        if (world.Leader!.Replica!.Raft.Term != term)
        {
            world.Oracle.Fail($"Availability: the leader keeps changing, and is now {cluster.Leader}.");
        }

        return outageSeconds;
    }

    private static IEnumerable<(int A, int B)> GetLinks(int graph) =>
        AllLinks.Where((_, bit) => ((graph >> bit) & 1) == 1);

    // Returns one representative of each isomorphism class of (graph, preferred leader) that has a majority.
    private static List<(int Graph, int PreferredLeader)> EnumerateCases()
    {
        var relabelings = GetPermutations([.. Enumerable.Range(0, NodeCount)])
            .Select(nodeMap => (NodeMap: nodeMap, LinkMap: MapLinks(nodeMap)))
            .ToList();
        var graphCount = 1 << AllLinks.Length;
        var isCovered = new bool[graphCount, NodeCount];
        var cases = new List<(int, int)>();
        for (var graph = 0; graph < graphCount; graph++)
        {
            for (var node = 0; node < NodeCount; node++)
            {
                if (isCovered[graph, node])
                {
                    continue;
                }

                foreach (var (nodeMap, linkMap) in relabelings)
                {
                    isCovered[Relabel(graph, linkMap), nodeMap[node]] = true;
                }

                if (AnyNodeReachesMajority(graph))
                {
                    cases.Add((graph, node));
                }
            }
        }

        return cases;
    }

    // Returns the bit to which each link moves when the nodes are permuted.
    private static int[] MapLinks(int[] nodeMap) => Array.ConvertAll(AllLinks, link =>
    {
        var a = nodeMap[link.A];
        var b = nodeMap[link.B];
        return Array.IndexOf(AllLinks, (Math.Min(a, b), Math.Max(a, b)));
    });

    private static int Relabel(int graph, int[] linkMap)
    {
        var relabeled = 0;
        for (var bit = 0; bit < AllLinks.Length; bit++)
        {
            relabeled |= ((graph >> bit) & 1) << linkMap[bit];
        }

        return relabeled;
    }

    private static bool AnyNodeReachesMajority(int graph) => Enumerable.Range(0, NodeCount)
        .Any(node => GetLinks(graph).Count(link => link.A == node || link.B == node) >= NodeCount / 2);

    private static IEnumerable<int[]> GetPermutations(int[] items)
    {
        if (items.Length == 0)
        {
            yield return [];
        }

        foreach (var first in items)
        {
            foreach (var rest in GetPermutations([.. items.Where(item => item != first)]))
            {
                yield return [first, .. rest];
            }
        }
    }
}
