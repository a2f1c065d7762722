using Xunit.Abstractions;

namespace KvStore.Tests.Simulation;

/// <summary>
/// Every way to cut the links between six nodes in which some node still hears a majority: 137 of 156, up to renaming.
/// Each is played with every node as the preferred leader, unless another one stands in the same place, and with
/// followers that lag behind: a third of them each time, and all among the long tests.
/// </summary>
public sealed class PartitionTests(ITestOutputHelper output)
{
    private const int Nodes = 6;

    private static readonly (int A, int B)[] Links =
        [.. from a in Enumerable.Range(0, Nodes) from b in Enumerable.Range(a + 1, Nodes - a - 1) select (a, b)];

    [Fact]
    public void While_some_node_hears_a_majority_somebody_takes_writes_and_goes_on_leading()
    {
        var cuts = FairCuts();
        Assert.Equal((137, 500), (cuts.DistinctBy(cut => cut.Graph).Count(), cuts.Count));
        var step = Environment.GetEnvironmentVariable("KVSTORE_ALL_PARTITIONS") == "1" ? 1 : 3;
        var next = Random.Shared.Next(step);
        var longest = 0.0;
        var faults = new List<string>();
        SeedRunner.Run(() => next < cuts.Count ? (next += step) - step : null, Play, Environment.ProcessorCount);
        output.WriteLine($"{cuts.Count / step} cuts; at the longest {longest:0.0} s without a write.");
        Assert.True(faults.Count == 0, $"{faults.Count} cuts: {string.Join(Environment.NewLine, faults.Take(10))}");

        void Play(int number)
        {
            var ((graph, preferred), seconds) = (cuts[number], 0.0);
            var fault =
                Simulation.CaptureFailure(InjectedBug.None, () => seconds = Cut(graph, preferred, seed: number));
            lock (faults)
            {
                longest = Math.Max(longest, seconds);
                if (fault is not null)
                {
                    faults.Add($"Cut {number}, with these links: {string.Join(", ", LinksOf(graph))}: {fault}");
                }
            }
        }
    }

    /// <returns>For how long nobody took writes.</returns>
    private static double Cut(int graph, int preferred, int seed)
    {
        var it = new Scenario(writeQuorum: 1, seed: seed + 1);
        var names = it.World.Machines.ConvertAll(machine => machine.Name);
        (names[0], names[preferred]) = (names[preferred], names[0]);

        // Some lag behind: what they lack is on the others' disks alone, or even cut from their logs.
        var lagging = names.Where(_ => it.World.Random.Next(3) == 0).Take(2).ToHashSet();
        it.World.Network.Filter =
            (_, to, message) => !lagging.Contains(to) || message is not EntriesMessage { Count: > 0 };
        it.Write("leader", count: it.World.Pick(1, 5, 40));
        it.World.Network.Filter = (_, _, _) => true;
        it.KeepOnlyLinks(isSilent: seed % 2 == 0, [.. LinksOf(graph).Select(link => (names[link.A], names[link.B]))]);
        var seconds = it.AssertWritesResume();

        it.Wait(20); // It may go to the preferred leader once.
        var term = it.World.Leader!.Replica!.Raft.Term;
        it.Wait(40);
        it.AssertWritesResume();
        if (it.World.Leader!.Replica!.Raft.Term != term)
        {
            it.World.Oracle.Fail($"AVAILABLE: who leads changes again and again: {it.Leader} leads now.");
        }

        return seconds;
    }

    private static IEnumerable<(int A, int B)> LinksOf(int graph) => Links.Where((_, link) => (graph >> link & 1) == 1);

    // One of each shape and of each place in it: the smallest of its renamings.
    private static List<(int Graph, int Preferred)> FairCuts()
    {
        var cuts = new List<(int, int)>();
        var done = new bool[1 << Links.Length, Nodes];
        var renamings = Permutations([.. Enumerable.Range(0, Nodes)])
            .Select(names => (Names: names, Links: Links.Select(link =>
                Array.IndexOf(Links, (Math.Min(names[link.A], names[link.B]), Math.Max(names[link.A], names[link.B]))))
                .ToArray())).ToList();
        for (var (graph, node) = (0, 0);
            graph < 1 << Links.Length;
            (graph, node) = node == Nodes - 1 ? (graph + 1, 0) : (graph, node + 1))
        {
            if (done[graph, node])
            {
                continue;
            }

            foreach (var renaming in renamings)
            {
                var renamed = 0;
                for (var link = 0; link < Links.Length; link++)
                {
                    renamed |= (graph >> link & 1) << renaming.Links[link];
                }

                done[renamed, renaming.Names[node]] = true;
            }

            if (Enumerable.Range(0, Nodes)
                .Any(other => LinksOf(graph).Count(link => link.A == other || link.B == other) >= Nodes / 2))
            {
                cuts.Add((graph, node));
            }
        }

        return cuts;
    }

    private static IEnumerable<int[]> Permutations(int[] items) => items.Length == 0
        ? [[]]
        : items.SelectMany(first =>
            Permutations([.. items.Where(item => item != first)]).Select(rest => (int[])[first, .. rest]));
}
