using KvStore.Tests.Integration;
using Xunit.Abstractions;

namespace KvStore.SystemTests.Crash;

/// <summary>
/// Six processes under load; <c>kill -9</c>, pauses, cut networks, clocks that jump, slow, full, old and lost disks as
/// a seed draws them; then every answer is held against what the nodes have. A seed repeats the faults and not the
/// timing. The cluster is their own, since its clocks slow it down, and its leader has died so often that it waits long
/// to lead again.
/// </summary>
[Collection(IntegrationTests.Name)]
public sealed class CrashRoundTests(ClusterFixture fixture, ITestOutputHelper output)
    : ClusterTest(fixture, output), IClassFixture<ClusterFixture>
{
    private const string RoundsVariable = "KVSTORE_CRASH_ROUNDS";
    private const string SeedVariable = "KVSTORE_CRASH_SEED";
    private const int FaultsPerRound = 3;

    private static readonly string[] Kinds =
        [
            "kill", "pause", "cut off", "cut some links", "jump in time", "slow the disk", "fill the disk",
            "put an old copy back", "wipe"
        ];

    private static readonly int FirstSeed = Read(SeedVariable) ?? Random.Shared.Next(1_000_000);

    /// <summary>
    /// The numbers of the rounds. They are the same wherever the tests are listed; the seeds are not.
    /// </summary>
    public static TheoryData<int> Rounds => [.. Enumerable.Range(0, Read(RoundsVariable) ?? 3)];

    [Theory]
    [MemberData(nameof(Rounds))]
    public async Task No_committed_write_is_lost_and_all_nodes_end_equal(int round)
    {
        if (OperatingSystem.IsWindows())
        {
            return; // No way to pause a process from outside.
        }

        var seed = FirstSeed + round;
        Output.WriteLine(
            $"Again: KVSTORE_LONG_TESTS=1 {SeedVariable}={seed} {RoundsVariable}=1 dotnet test --filter CrashRoundTests");
        var random = new Random(seed);
        var name = $"round-{seed}-";
        Cluster.NeedsReplacement = true;
        await Cluster.EnableFakeClocksAsync();
        await Cluster.SetQuorumAsync(random.Next(1, 6));
        await Cluster.SetLagAsync(0, random.Next(3) * 100);

        var load = WriteWorkload.Start(Cluster, name, seed);
        var history = new LinearizabilityWorkload(Cluster, $"history-{seed}-", seed);
        await using (load)
        await using (history)
        {
            history.Start();
            await using var greedy = random.Next(3) == 0 ? HeavyClient.Start(Cluster) : null;
            await load.WaitForCommittedAsync(100);
            for (var i = 0; i < FaultsPerRound; i++)
            {
                await MakeFaultAsync(random, load);
                // How long it lasts, at random: sometimes long enough for another node to lead.
                await Task.Delay(random.Next(6_000));
                // Else the next one comes on top.
                await (random.Next(2) == 0 ? Cluster.HealAsync() : Task.CompletedTask);
            }

            await Cluster.HealAsync();
            await load.WaitForCommittedAsync(50);
        }

        await Cluster.WaitForStableLeaderAsync();
        Output.WriteLine(string.Join(
            ", ", load.Writes.CountBy(write => write.Outcome).Select(count => $"{count.Value} {count.Key}")));
        Output.WriteLine(history.Summary);
        Assert.Empty(history.FindViolations());
        await Eventually.WaitForAsync(
            async () => (await Task.WhenAll(Cluster.Nodes.Select(FaultsOnAsync))).SelectMany(faults => faults).ToList(),
            faults => faults.Count == 0, faults => string.Join(Environment.NewLine, faults.Take(20)),
            "every node to hold what clients were told");
        var shortOnes = load.Writes.Where(write => write.ExpiresSoon).Select(write => write.Key).ToHashSet();
        await Eventually.WaitForAsync(
            Cluster.WaitForConvergenceAsync, now => !shortOnes.Overlaps(now.Store.Keys),
            now => string.Join(' ', now.Store.Keys.Where(shortOnes.Contains)), "the short values to end");
        Cluster.NeedsReplacement = false;

        async Task<IEnumerable<string>> FaultsOnAsync(string node) =>
            DurabilityChecker.FindViolations(load.Writes, name, await Cluster.GetStateAsync(node))
                .Select(fault => $"{node}: {fault}");
    }

    private async Task MakeFaultAsync(Random random, WriteWorkload load)
    {
        string[] running = [.. Cluster.Nodes.Where(Cluster.IsRunning)];
        var count = random.Next(4) == 0 ? running.Length : random.Next(1, 3);
        random.Shuffle(running);
        string[] targets = [.. running.Take(count)];
        var kind = random.Next(Kinds.Length);
        Output.WriteLine($"{Kinds[kind]} {string.Join(", ", targets)}");
        switch (kind)
        {
            case 0:
                await Cluster.KillAsync(targets);
                break;
            case 1:
                await Cluster.PauseAsync(targets);
                break;
            case 2:
                Array.ForEach(targets, node => Cluster.Isolate(node, (LinkFault)random.Next(4)));
                break;
            case 3:
                Output.WriteLine($"These: {string.Join(", ", Cluster.BreakRandomLinks(random))}");
                break;
            case 4:
                Cluster.JumpClocks(targets, random);
                break;
            case 5:
                await Task.WhenAll(targets.Select(node =>
                    Cluster.SlowDiskAsync(node, TimeSpan.FromMilliseconds(random.Next(10, 1_000)))));
                break;
            case 6:
                await Cluster.HealAsync(); // Who is paused does not notice.
                await Cluster.FillDiskAsync();
                break;
            default:
                // One disk at a time may be lost, and the next when the cluster has a copy on it again.
                await Cluster.HealAsync();
                await Cluster.WaitForStableLeaderAsync(requireCaughtUp: false);
                // None ran before.
                var target = targets.FirstOrDefault() ?? Cluster.Nodes[random.Next(Cluster.Nodes.Count)];
                await (kind == 7
                    ? Cluster.RestoreStaleCopyAsync(target, () => load.WaitForCommittedAsync(20))
                    : Cluster.WipeAsync(target));
                await Cluster.WaitForStableLeaderAsync(requireCaughtUp: false);
                break;
        }
    }

    private static int? Read(string variable) =>
        Environment.GetEnvironmentVariable(variable) is { Length: > 0 } text
            ? int.Parse(text, CultureInfo.InvariantCulture)
            : null;
}
