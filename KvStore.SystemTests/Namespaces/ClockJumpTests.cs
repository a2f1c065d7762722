using KvStore.Tests.Integration;
using Xunit.Abstractions;

namespace KvStore.SystemTests.Namespaces;

/// <summary>How long a value lives does not depend on any node's wall clock.</summary>
[Collection(NamespaceTests.Name)]
public sealed class ClockJumpTests(ITestOutputHelper output)
{
    private static readonly TimeSpan Hour = TimeSpan.FromHours(1);
    private static readonly string[] Nodes = [.. Cluster.Nodes];
    private static readonly string[] Followers = Nodes[1..];

    [Fact]
    public async Task A_leader_that_is_an_hour_ahead_for_4_s_ends_no_value_early()
    {
        await using var machines = await NamespaceCluster.StartAsync(output, quorum: 5, ("leader", TimeSpan.Zero));
        Assert.Equal("+OK", await machines.SendAsync("leader", "SET long v EX 600"));

        machines["leader"].Clock.Set(Hour);
        await Task.Delay(TimeSpan.FromSeconds(4)); // That is how long the fault lasts.
        machines["leader"].Clock.Set(TimeSpan.Zero);

        var longOnes = await machines.SendToEachAsync(Nodes, "GET long");
        var age = Stopwatch.StartNew();
        Assert.Equal("+OK", await machines.SendAsync("leader", "SET short v EX 60"));
        var shortOnes = await machines.SendToEachAsync(Nodes, "GET short");
        var lifetimes = await machines.SendToEachAsync(Nodes, "TTL short");
        Assert.Multiple(
            () => Assert.Equal(Nodes.Select(node => $"{node}: v"), longOnes),
            () => Assert.Equal(Nodes.Select(node => $"{node}: v"), shortOnes),
            () => Assert.All(lifetimes, lifetime =>
                Assert.InRange(int.Parse(lifetime.Split(": :")[^1]), 59 - age.Elapsed.TotalSeconds, 61)));
    }

    [Fact]
    public async Task A_lock_of_a_leader_that_is_10_s_behind_is_held_for_its_8_s_through_a_failover()
    {
        await using var machines =
            await NamespaceCluster.StartAsync(output, quorum: 4, ("leader", TimeSpan.FromSeconds(-10)));
        var held = Stopwatch.StartNew();
        Assert.Equal("+OK", await machines.SendAsync("leader", "SET lock me EX 8 NX"));
        await machines.WaitForStableLeaderAsync(); // The fifth follower has it as well.
        var owners = await machines.SendToEachAsync(Followers, "GET lock");
        await machines.KillAsync("leader");

        await Eventually.WaitForAsync(
            () => machines.SendToEachAsync(Followers, "SET lock other EX 8 NX"),
            replies => replies.Any(reply => reply.EndsWith("+OK", StringComparison.Ordinal)),
            replies => string.Join(", ", replies),
            "somebody to get the lock");
        var heldSeconds = held.Elapsed.TotalSeconds; // Or a little less, if the reply took long.

        Assert.Multiple(
            () => Assert.Equal(Followers.Select(node => $"{node}: me"), owners),
            () => Assert.True(
                heldSeconds > 7.9, $"Another got the lock after {heldSeconds:0.0} s, and it was to be held for 8 s."));
    }

    [Fact]
    public async Task What_had_ended_stays_away_when_all_restart_and_the_next_leader_is_an_hour_behind()
    {
        const int Count = 100;
        await using var machines =
            await NamespaceCluster.StartAsync(output, quorum: 3, [.. Followers.Select(node => (node, -Hour))]);

        // One ends every 20 ms, so at any moment some have just ended, and nothing but the time says so.
        var sets = Enumerable.Range(0, Count)
            .Select(i => machines.SendAsync("leader", $"SET short-{i} v PX {4000 + (i * 20)}"));
        Assert.All(await Task.WhenAll(sets), reply => Assert.Equal("+OK", reply));
        var shown = await Eventually.WaitForAsync(
            () => machines.GetStateAsync("leader"),
            now => now.Store.Count < Count / 2,
            now => $"{now.Store.Count}",
            "half of them to end");
        Assert.Equal("+OK", await machines.SendAsync("leader", "SET last v"));
        await machines.KillAsync(Nodes);

        await machines.StartAsync(Followers);

        foreach (var node in Followers)
        {
            var back = (await machines.GetStateAsync(node))
                .Store.Keys.Except(shown.Store.Keys)
                .Except(["last"])
                .ToList();
            Assert.True(
                back.Count == 0,
                $"{node} shows {back.Count} values that had ended: {string.Join(' ', back.Take(5))} …");
        }
    }
}
