using KvStore.Tests.Integration;
using Xunit.Abstractions;

namespace KvStore.SystemTests.Crash;

/// <summary>
/// Injects random faults into six node processes under load, and then checks every client response against the nodes'
/// final state. In every third round, nodes are also removed and added back. A seed reproduces the faults, but not
/// their timing.
/// </summary>
[Collection(ExclusiveTests.Name)]
public sealed class CrashRoundTests(CrashClusterFixture fixture, ITestOutputHelper output)
    : ClusterTest(fixture, output), IClassFixture<CrashClusterFixture>
{
    private const string RoundsVariable = "KVSTORE_CRASH_ROUNDS";
    private const string MinutesVariable = "KVSTORE_CRASH_MINUTES";
    private const string SeedVariable = "KVSTORE_CRASH_SEED";
    private const int FaultsPerRound = 3;
    private const int MaxFaultDurationMs = 6_000; // Sometimes long enough for an election.

    private static readonly int FirstSeed = ReadVariable(SeedVariable) ?? Random.Shared.Next(1_000_000);
    private static readonly int? Minutes = ReadVariable(MinutesVariable);
    private static readonly int MaxRounds = ReadVariable(RoundsVariable) ?? (Minutes is null ? 3 : int.MaxValue);
    private static readonly string[] CorruptibleFiles = ["*.sst", "*.sst", "*.log", "MANIFEST-*"];

    private readonly CrashClusterFixture _fixture = fixture;
    private readonly HashSet<string> _harmedNodes = []; // Those whose data this round has corrupted or replaced.
    private MembershipChurn? _churn; // Null in a round without membership changes.

    private enum Fault
    {
        Kill,
        Pause,
        Isolate,
        PartialPartition,
        ClockJump,
        SlowDisk,
        FullDisk,
        CorruptFileWhileRunning,
        CorruptFileWhileStopped,
        StaleDisk,
        WipedDisk,
    }

    /// <summary>
    /// The round numbers. Unlike the random seeds, they are the same during discovery and execution. With a time limit
    /// their count is unknown, so the first test runs them all.
    /// </summary>
    public static TheoryData<int> Rounds => [.. Enumerable.Range(0, Minutes is null ? MaxRounds : 1)];

    [Theory]
    [MemberData(nameof(Rounds))]
    public async Task No_committed_write_is_lost_and_all_nodes_converge(int round)
    {
        var stopwatch = Stopwatch.StartNew();
        await RunRoundAsync(FirstSeed + round);
        while (stopwatch.Elapsed.TotalMinutes < Minutes && ++round < MaxRounds)
        {
            await _fixture.ResetAsync();
            await RunRoundAsync(FirstSeed + round);
        }
    }

    private async Task RunRoundAsync(int seed)
    {
        Output.WriteLine($"To replay: {SeedVariable}={seed} {RoundsVariable}=1 .ci/nightly crash");
        var random = new Random(seed);
        var keyPrefix = $"round-{seed}-";
        Cluster.NeedsReplacement = true;
        await Cluster.EnableFakeClocksAsync();
        var changesMembers = seed % 3 == 0;
        await Cluster.SetQuorumAsync(random.Next(1, changesMembers ? 4 : 6)); // A high W would refuse every removal.
        await Cluster.SetLagAsync(0, random.Next(3) * 100);
        var linesBefore = Cluster.Log.Count;
        var nodesBefore = await Task.WhenAll(Cluster.Nodes.Select(Cluster.GetInfoAsync));
        _harmedNodes.Clear();

        var writers = WriteWorkload.Start(Cluster, keyPrefix, seed);
        var history = new LinearizabilityWorkload(Cluster, $"history-{seed}-", seed);
        await using (writers)
        await using (history)
        {
            history.Start();
            await using var heavyClient = random.Next(3) == 0 ? HeavyClient.Start(Cluster) : null;
            await writers.WaitForCommittedAsync(100);
            await using var churn = changesMembers ? new MembershipChurn(Cluster, seed, Output) : null;
            _churn = churn;
            churn?.Start();
            for (var i = 0; i < FaultsPerRound; i++)
            {
                await InjectFaultAsync(random, writers);
                await Task.Delay(random.Next(MaxFaultDurationMs));
                if (random.Next(2) == 0) // Otherwise the next fault overlaps this one.
                {
                    await Cluster.HealAsync();
                }
            }

            await HealAndRestoreMembersAsync();
            await writers.WaitForCommittedAsync(50);
        }

        await Cluster.WaitForCleanScrubAsync();
        await Cluster.WaitForStableLeaderAsync();
        await AssertHealthyNodesKeptTheirDataAsync(nodesBefore, Cluster.Log.Since(linesBefore));
        Output.WriteLine(string.Join(", ", writers.Writes.CountBy(write => write.Outcome)));
        Output.WriteLine(history.Summary);
        Assert.Empty(history.FindViolations());
        await AssertDurableAsync(writers.Writes, keyPrefix);
        await AssertExpiredAsync([.. writers.Writes.Where(write => write.ExpiresSoon).Select(write => write.Key)]);
        Cluster.NeedsReplacement = false;
    }

    private async Task HealAndRestoreMembersAsync()
    {
        await Cluster.HealAsync();
        if (_churn is not null)
        {
            await _churn.StopAndRestoreAsync();
        }
    }

    private async Task AssertHealthyNodesKeptTheirDataAsync(NodeInfo[] nodesBefore, IReadOnlyList<string> log)
    {
        Assert.DoesNotContain(log, line => line.Contains("Raised the divergence alarm", StringComparison.Ordinal));
        foreach (var before in nodesBefore.Where(node => !_harmedNodes.Contains(node.Id)))
        {
            Assert.Equal(before.StoreId, (await Cluster.GetInfoAsync(before.Id)).StoreId);
            Assert.DoesNotContain(
                log, line => line.Contains($"The data of {before.Id} is damaged", StringComparison.Ordinal));
        }
    }

    private async Task AssertDurableAsync(IReadOnlyCollection<RecordedWrite> writes, string keyPrefix)
    {
        await Eventually.WaitForAsync(
            async () => (await Task.WhenAll(Cluster.Nodes.Select(CheckAsync))).SelectMany(found => found).ToList(),
            violations => violations.Count == 0,
            violations => string.Join(Environment.NewLine, violations.Take(20)),
            "every node's state to match the clients' responses");

        async Task<IEnumerable<string>> CheckAsync(string node) =>
            DurabilityChecker.FindViolations(writes, keyPrefix, await Cluster.GetStateAsync(node))
                .Select(violation => $"{node}: {violation}");
    }

    private async Task AssertExpiredAsync(HashSet<string> keys) => await Eventually.WaitForAsync(
        Cluster.WaitForConvergenceAsync,
        state => !keys.Overlaps(state.Store.Keys),
        state => string.Join(' ', state.Store.Keys.Where(keys.Contains)),
        "the keys with a short TTL to expire");

    private async Task InjectFaultAsync(Random random, WriteWorkload writers)
    {
        string[] running = [.. Cluster.Nodes.Where(Cluster.IsRunning)];
        var targetCount = random.Next(4) == 0 ? running.Length : random.Next(1, 3);
        random.Shuffle(running);
        string[] targets = [.. running.Take(targetCount)];
        var fault = random.GetItems(Enum.GetValues<Fault>(), 1)[0];
        Output.WriteLine($"{fault}: {string.Join(", ", targets)}");
        switch (fault)
        {
            case Fault.Kill:
                await Cluster.KillAsync(targets);
                break;
            case Fault.Pause:
                await Cluster.PauseAsync(targets);
                break;
            case Fault.Isolate:
                Array.ForEach(targets, node => Cluster.Isolate(node, (LinkFault)random.Next(4)));
                break;
            case Fault.PartialPartition:
                Output.WriteLine($"Broken links: {string.Join(", ", Cluster.BreakRandomLinks(random))}");
                break;
            case Fault.ClockJump:
                Cluster.JumpClocks(targets, random);
                break;
            case Fault.SlowDisk:
                await Task.WhenAll(targets.Select(node =>
                    Cluster.SlowDiskAsync(node, TimeSpan.FromMilliseconds(random.Next(10, 1_000)))));
                break;
            case Fault.FullDisk:
                // Healing restarts only the nodes that the test has stopped, so the others must resume by themselves.
                await Cluster.HealAsync(); // A paused node would not notice the full disk.
                await Cluster.FillDiskAsync();
                break;
            default:
                // There are no targets if every node was down.
                var target = targets.FirstOrDefault() ?? Cluster.Nodes[random.Next(Cluster.Nodes.Count)];
                await HarmStoreAsync(target, fault, random, writers);
                _churn?.Start();
                break;
        }
    }

    // The guarantees allow losing one store at a time, so any earlier damage must have been found and repaired.
    private async Task HarmStoreAsync(string node, Fault fault, Random random, WriteWorkload writers)
    {
        await HealAndRestoreMembersAsync();
        if (_harmedNodes.Count > 0)
        {
            await Cluster.WaitForCleanScrubAsync();
        }

        await Cluster.WaitForStableLeaderAsync(requireCaughtUp: false);
        _harmedNodes.Add(node);
        switch (fault)
        {
            // The next faults can hit the cluster before the node has noticed, or while it rebuilds.
            case Fault.CorruptFileWhileRunning:
                FlipBit();
                return;
            case Fault.CorruptFileWhileStopped:
                await Cluster.KillAsync(node);
                FlipBit();
                await Cluster.StartAsync(node);
                return;
            case Fault.StaleDisk:
                await Cluster.RestoreStaleCopyAsync(node, () => writers.WaitForCommittedAsync(20));
                break;
            default:
                await Cluster.WipeAsync(node);
                break;
        }

        await Cluster.WaitForStableLeaderAsync(requireCaughtUp: false);

        void FlipBit()
        {
            var damage = Cluster.FlipBit(node, random.GetItems(CorruptibleFiles, 1)[0], random);
            Output.WriteLine($"Flipped on {node}: {damage ?? "nothing"}");
        }
    }

    private static int? ReadVariable(string name) =>
        Environment.GetEnvironmentVariable(name) is { Length: > 0 } text
            ? int.Parse(text, CultureInfo.InvariantCulture)
            : null;
}
