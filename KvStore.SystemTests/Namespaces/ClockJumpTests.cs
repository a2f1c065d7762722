using KvStore.Tests.Integration;
using Xunit.Abstractions;

namespace KvStore.SystemTests.Namespaces;

/// <summary>Checks that expiration does not depend on any node's wall clock.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class ClockJumpTests(ITestOutputHelper output)
{
    private static readonly TimeSpan Hour = TimeSpan.FromHours(1);
    private static readonly string[] Nodes = [.. Cluster.Nodes];
    private static readonly string[] Followers = Nodes[1..];

    [Fact]
    public async Task No_key_expires_early_when_the_leaders_clock_is_briefly_an_hour_ahead()
    {
        await using var cluster = await NamespaceCluster.StartAsync(output, quorum: 5, ("leader", TimeSpan.Zero));
        Assert.Equal("+OK", await cluster.SendAsync("leader", "SET long v EX 600"));

        cluster["leader"].Clock.Set(Hour);
        await Task.Delay(TimeSpan.FromSeconds(4)); // The duration of the fault.
        cluster["leader"].Clock.Set(TimeSpan.Zero);

        var earlierValues = await cluster.SendToEachAsync(Nodes, "GET long");
        var age = Stopwatch.StartNew();
        Assert.Equal("+OK", await cluster.SendAsync("leader", "SET short v EX 60"));
        var laterValues = await cluster.SendToEachAsync(Nodes, "GET short");
        var ttls = await cluster.SendToEachAsync(Nodes, "TTL short");
        Assert.Multiple(
            () => Assert.Equal(Nodes.Select(node => $"{node}: v"), earlierValues),
            () => Assert.Equal(Nodes.Select(node => $"{node}: v"), laterValues),
            () => Assert.All(ttls, ttl =>
                Assert.InRange(int.Parse(ttl.Split(": :")[^1]), 59 - age.Elapsed.TotalSeconds, 61)));
    }

    [Fact]
    public async Task A_lock_lasts_its_full_TTL_across_a_failover_from_a_leader_whose_clock_is_behind()
    {
        await using var cluster =
            await NamespaceCluster.StartAsync(output, quorum: 4, ("leader", TimeSpan.FromSeconds(-10)));
        var held = Stopwatch.StartNew();
        Assert.Equal("+OK", await cluster.SendAsync("leader", "SET lock me EX 8 NX"));
        await cluster.WaitForStableLeaderAsync(); // Wait for the fifth follower to have the lock too.
        var owners = await cluster.SendToEachAsync(Followers, "GET lock");
        await cluster.KillAsync("leader");

        await Eventually.WaitForAsync(
            () => cluster.SendToEachAsync(Followers, "SET lock other EX 8 NX"),
            replies => replies.Any(reply => reply.EndsWith("+OK", StringComparison.Ordinal)),
            replies => string.Join(", ", replies),
            "another client to acquire the lock");
        var heldSeconds = held.Elapsed.TotalSeconds; // An upper bound, so a slow machine cannot fail the test.

        Assert.Multiple(
            () => Assert.Equal(Followers.Select(node => $"{node}: me"), owners),
            () => Assert.True(
                heldSeconds > 7.9, $"The lock was released after {heldSeconds:0.0} s instead of 8 s."));
    }

    [Fact]
    public async Task Expired_keys_do_not_reappear_after_a_full_restart_with_clocks_an_hour_behind()
    {
        const int Count = 100;
        await using var cluster =
            await NamespaceCluster.StartAsync(output, quorum: 3, [.. Followers.Select(node => (node, -Hour))]);

        // One key expires every 20 ms, so at any moment some keys have expired but are not deleted yet.
        var sets = Enumerable.Range(0, Count)
            .Select(i => cluster.SendAsync("leader", $"SET short-{i} v PX {4000 + (i * 20)}"));
        Assert.All(await Task.WhenAll(sets), reply => Assert.Equal("+OK", reply));
        var beforeRestart = await Eventually.WaitForAsync(
            () => cluster.GetStateAsync("leader"),
            state => state.Store.Count < Count / 2,
            state => $"{state.Store.Count}",
            "half of the keys to expire");
        Assert.Equal("+OK", await cluster.SendAsync("leader", "SET last v"));
        await cluster.KillAsync(Nodes);

        await cluster.StartAsync(Followers);

        foreach (var node in Followers)
        {
            var reappeared = (await cluster.GetStateAsync(node))
                .Store.Keys.Except(beforeRestart.Store.Keys)
                .Except(["last"])
                .ToList();
            Assert.True(
                reappeared.Count == 0,
                $"{node} has {reappeared.Count} expired keys: {string.Join(' ', reappeared.Take(5))} …");
        }
    }
}
