using System.Net;
using KvStore.Tests.Storage;

namespace KvStore.SystemTests.Crash;

/// <summary>
/// Injects random faults into six node processes under load, and then checks every client response against the nodes'
/// final state. In every third round, nodes are also removed and added back. A seed reproduces the faults, but not
/// their timing.
/// </summary>
[Collection(ExclusiveTests.Name)]
public sealed class CrashRoundTests(CrashFixture fixture, ITestOutputHelper output)
    : IClassFixture<CrashFixture>, IDisposable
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
    private static readonly int[] ClockJumpSeconds = [-7200, -60, -3, 3, 60, 7200];

    private readonly HashSet<ProcessNode> _harmedNodes = []; // This round has corrupted or replaced their data.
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

    private ProcessCluster Cluster => fixture.Cluster!;

    private LinkedNetwork Network => (LinkedNetwork)Cluster.Network;

    public void Dispose() => fixture.Cluster?.Log.MoveTo(output);

    [Theory]
    [MemberData(nameof(Rounds))]
    public async Task No_committed_write_is_lost_and_all_nodes_converge(int round)
    {
        var stopwatch = Stopwatch.StartNew();
        await RunRoundAsync(FirstSeed + round);
        while (stopwatch.Elapsed.TotalMinutes < Minutes && ++round < MaxRounds)
        {
            await RunRoundAsync(FirstSeed + round);
        }
    }

    private async Task RunRoundAsync(int seed)
    {
        await fixture.BeginRoundAsync();
        Cluster.Log.MoveTo(output); // The checks below must see only this round's lines.
        output.WriteLine($"To replay: {SeedVariable}={seed} {RoundsVariable}=1 .ci/nightly crash");
        var random = new Random(seed);
        var changesMembers = seed % 3 == 0;
        await Cluster.SetQuorumAsync(random.Next(1, changesMembers ? 4 : 6)); // A high W would refuse every removal.
        await Cluster.SetLagAsync(0, random.Next(3) * 100);
        var storeIds = await Task.WhenAll(Cluster.Nodes.Select(GetStoreIdAsync));
        _harmedNodes.Clear();

        var writers = WriteWorkload.Start(Cluster, $"round-{seed}-", seed);
        var history = new LinearizabilityWorkload(Cluster, $"history-{seed}-", seed);
        var expiries = new ExpiryWorkload(fixture.Proxy!, $"expiry-{seed}-", seed);
        var documents = new DocumentWorkload(fixture.Proxy!, $"document-{seed}");
        await using (writers)
        await using (history)
        await using (expiries)
        await using (documents)
        {
            await documents.StartAsync();
            expiries.Start();
            history.Start();
            history.StartReaders(fixture.Proxy!.ReaderPort);
            await using var heavyClient = random.Next(3) == 0 ? HeavyClient.Start(Cluster) : null;
            await writers.WaitForCommittedAsync(100);
            await using var churn = changesMembers ? new MembershipChurn(Cluster, seed) : null;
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
            await history.WaitForReadersAsync();
            await expiries.WaitForExpiryAsync();
        }

        await WaitForCleanScrubAsync();
        await Cluster.WaitForStableLeaderAsync();
        await AssertHealthyNodesKeptTheirDataAsync(storeIds);
        output.WriteLine(string.Join(", ", writers.Writes.CountBy(write => write.Outcome)));
        output.WriteLine(history.Summary);
        output.WriteLine(expiries.Summary);
        output.WriteLine(documents.Summary);
        Assert.Empty(history.FindViolations());
        Assert.Empty(expiries.FindViolations());
        await writers.AssertDurableAsync(Cluster.Nodes);
        await documents.AssertDurableAsync(Cluster.Nodes);
        await AssertExpiredAsync([.. writers.Writes.Where(write => write.ExpiresSoon).Select(write => write.Key)]);
        fixture.CompleteRound();
    }

    private async Task HealAndRestoreMembersAsync()
    {
        await Cluster.HealAsync();
        if (_churn is not null)
        {
            await _churn.StopAndRestoreAsync();
        }
    }

    // Waits until every node has verified its files and taken part in a comparison, both begun after this call, and no
    // node has an alarm. The clocks must be right.
    private async Task WaitForCleanScrubAsync()
    {
        // A pass may have started before the call, so each node must complete two. Cluster time is not comparable
        // with the test's clock.
        for (var pass = 0; pass < 2; pass++)
        {
            await Task.WhenAll(Cluster.Nodes.Select(async node =>
            {
                var before = await GetScrubTimesAsync(node);
                await Eventually.WaitForAsync(
                    () => GetScrubTimesAsync(node),
                    now => now is (not null, not null) && now.Files != before.Files && now.Compared != before.Compared,
                    now => $"{now}",
                    $"a scrub on {node}");
            }));
        }

        await Eventually.WaitForAsync(
            GetAlarmsAsync, alarms => alarms.Count == 0, alarms => string.Join(", ", alarms), "all alarms to clear");
    }

    // There are no times while the node is rebuilding its store.
    private async Task<(string? Files, string? Compared)> GetScrubTimesAsync(ProcessNode node)
    {
        var reply = await Eventually.SucceedsAsync(() => Cluster.SendAdminAsync(node, HttpMethod.Get, "/admin/scrub"));
        return reply.Status == HttpStatusCode.ServiceUnavailable ? default : (GetTime("files"), GetTime("comparison"));

        string? GetTime(string part) =>
            reply.AssertOk().GetProperty(part).TryGetProperty("verified_at", out var time) ? time.GetString() : null;
    }

    private async Task<List<string>> GetAlarmsAsync() =>
        [.. (await Task.WhenAll(Cluster.Nodes.Select(node => node.GetAlarmsAsync()))).SelectMany(alarms => alarms)];

    private async Task AssertHealthyNodesKeptTheirDataAsync(string[] storeIds)
    {
        Assert.Empty(Cluster.Log.Find("Raised the divergence alarm"));
        foreach (var (node, storeId) in Cluster.Nodes.Zip(storeIds).ExceptBy(_harmedNodes, pair => pair.First))
        {
            Assert.Equal(storeId, await GetStoreIdAsync(node));
            Assert.Empty(Cluster.Log.Find($"The data of {node} is damaged"));
        }
    }

    private async Task AssertExpiredAsync(HashSet<string> keys) => await Eventually.WaitForAsync(
        Cluster.WaitForIdenticalStatesAsync,
        state => !keys.Overlaps(state.Store.Keys),
        state => string.Join(' ', state.Store.Keys.Where(keys.Contains)),
        "the keys with a short TTL to expire");

    private async Task InjectFaultAsync(Random random, WriteWorkload writers)
    {
        var running = Cluster.RunningNodes.ToArray();
        var targetCount = random.Next(4) == 0 ? running.Length : random.Next(1, 3);
        random.Shuffle(running);
        var targets = running.Take(targetCount).ToList();
        var fault = random.GetItems(Enum.GetValues<Fault>(), 1)[0];
        Cluster.Log.Add($"== {fault}: {string.Join(", ", targets)}");
        switch (fault)
        {
            case Fault.Kill:
                await Task.WhenAll(targets.Select(node => node.KillAsync()));
                break;
            case Fault.Pause:
                await Task.WhenAll(targets.Select(node => node.PauseAsync()));
                break;
            case Fault.Isolate:
                targets.ForEach(node => Network.Isolate(node, (LinkFault)random.Next(4)));
                break;
            case Fault.PartialPartition:
                Cluster.Log.Add($"== Broken links: {string.Join(", ", Network.BreakRandomLinks(random))}");
                break;
            case Fault.ClockJump:
                targets.ForEach(node => node.Clock.Set(TimeSpan.FromSeconds(random.GetItems(ClockJumpSeconds, 1)[0])));
                break;
            case Fault.SlowDisk:
                targets.ForEach(node => node.SlowDownDisk(TimeSpan.FromMilliseconds(random.Next(10, 1_000))));
                break;
            case Fault.FullDisk:
                // Healing restarts only the nodes that the test has stopped, so the others must resume by themselves.
                await Cluster.HealAsync(); // A paused node would not notice the full disk.
                Cluster.GetDisk().KeepFull();
                await Eventually.IsTrueAsync(
                    "a node to report the full disk", async () => (await GetAlarmsAsync()).Contains("disk_full"));
                break;
            default:
                // There are no targets if every node was down.
                var target = targets.FirstOrDefault() ?? Cluster.PickNode(random);
                await HarmStoreAsync(target, fault, random, writers);
                _churn?.Start();
                break;
        }
    }

    // The guarantees allow losing one store at a time, so any earlier damage must have been found and repaired.
    private async Task HarmStoreAsync(ProcessNode node, Fault fault, Random random, WriteWorkload writers)
    {
        await HealAndRestoreMembersAsync();
        if (_harmedNodes.Count > 0)
        {
            await WaitForCleanScrubAsync();
        }

        await Cluster.WaitForStableLeaderAsync(requireCaughtUp: false);
        _harmedNodes.Add(node);
        switch (fault)
        {
            // The next faults can hit the cluster before the node has noticed, or while it rebuilds.
            case Fault.CorruptFileWhileRunning:
                FlipBit(node, random);
                return;
            case Fault.CorruptFileWhileStopped:
                await node.KillAsync();
                FlipBit(node, random);
                await Cluster.StartAndWaitAsync(node);
                return;
            case Fault.StaleDisk:
                var copy = $"{node.DataDirectory}.copy";
                await node.StopAsync();
                await ChildProcess.RunCheckedAsync("cp", "--archive", node.DataDirectory, copy);
                await Cluster.StartAndWaitAsync(node);
                await writers.WaitForCommittedAsync(20);
                await node.StopAsync();
                node.DeleteData();
                Directory.Move(copy, node.DataDirectory);
                break;
            default:
                await node.StopAsync();
                node.DeleteData();
                break;
        }

        await Cluster.StartAndWaitAsync(node);
        await Cluster.WaitForStableLeaderAsync(requireCaughtUp: false);
    }

    // Flips a random bit in one of the node's database files.
    private void FlipBit(ProcessNode node, Random random)
    {
        try
        {
            var files = BitRot.GetLargestFirst(node.DataDirectory, random.GetItems(CorruptibleFiles, 1)[0]).ToArray();
            if (files.Length > 0 && new FileInfo(random.GetItems(files, 1)[0]) is { Length: > 0 } file)
            {
                var offset = random.NextInt64(file.Length);
                BitRot.Flip(file.FullName, offset, bit: random.Next(8));
                Cluster.Log.Add($"== Flipped on {node}: byte {offset} of {file.Length} in {file.Name}");
            }
        }
        catch (FileNotFoundException)
        {
            // The node has just deleted the file.
        }
    }

    private static async Task<string> GetStoreIdAsync(ProcessNode node) =>
        (await node.GetJsonAsync("/")).GetString("store_id");

    private static int? ReadVariable(string name) =>
        Environment.GetEnvironmentVariable(name) is { Length: > 0 } text
            ? int.Parse(text, CultureInfo.InvariantCulture)
            : null;
}
