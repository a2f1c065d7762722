namespace KvStore.SystemTests.Namespaces;

/// <summary>Checks that expiration does not depend on any node's wall clock.</summary>
[Collection(ExclusiveTests.Name)]
public sealed class ClockJumpTests(ITestOutputHelper output)
{
    private static readonly TimeSpan Hour = TimeSpan.FromHours(1);

    [Fact]
    public async Task No_key_expires_early_when_the_leaders_clock_is_briefly_an_hour_ahead()
    {
        await using var cluster = CreateCluster(quorum: 5);
        cluster.Leader.Clock.Set(TimeSpan.Zero);
        await cluster.StartAsync();
        Assert.Equal("+OK", await cluster.Leader.ExecuteAsync("SET long v EX 600"));

        cluster.Leader.Clock.Set(Hour);
        await Task.Delay(TimeSpan.FromSeconds(4), TestRun.Token); // The duration of the fault.
        cluster.Leader.Clock.Set(TimeSpan.Zero);

        var earlierValues = await ExecuteOnEachAsync(cluster.Nodes, "GET long");
        var age = Stopwatch.StartNew();
        Assert.Equal("+OK", await cluster.Leader.ExecuteAsync("SET short v EX 60"));
        var laterValues = await ExecuteOnEachAsync(cluster.Nodes, "GET short");
        var ttls = await ExecuteOnEachAsync(cluster.Nodes, "TTL short");
        Assert.Multiple(
            () => Assert.All(earlierValues, reply => Assert.Equal("$1 v", reply)),
            () => Assert.All(laterValues, reply => Assert.Equal("$1 v", reply)),
            () => Assert.All(ttls, ttl => Assert.InRange(int.Parse(ttl[1..]), 59 - age.Elapsed.TotalSeconds, 61)));
    }

    [Fact]
    public async Task A_lock_lasts_its_full_TTL_across_a_failover_from_a_leader_whose_clock_is_behind()
    {
        await using var cluster = CreateCluster(quorum: 4);
        cluster.Leader.Clock.Set(TimeSpan.FromSeconds(-10));
        await cluster.StartAsync();
        var held = Stopwatch.StartNew();
        Assert.Equal("+OK", await cluster.Leader.ExecuteAsync("SET lock me EX 8 NX"));
        await cluster.WaitForStableLeaderAsync(); // Wait for the fifth follower to have the lock too.
        var owners = await ExecuteOnEachAsync(cluster.Followers, "GET lock");
        await cluster.Leader.KillAsync();

        await Eventually.WaitForAsync(
            () => ExecuteOnEachAsync(cluster.Followers, "SET lock other EX 8 NX"),
            replies => replies.Contains("+OK"),
            replies => string.Join(", ", replies),
            "another client to acquire the lock");
        var heldSeconds = held.Elapsed.TotalSeconds; // An upper bound, so a slow machine cannot fail the test.

        Assert.Multiple(
            () => Assert.All(owners, reply => Assert.Equal("$2 me", reply)),
            () => Assert.True(
                heldSeconds > 7.9, $"The lock was released after {heldSeconds:0.0} s instead of 8 s."));
    }

    [Fact]
    public async Task Expired_keys_do_not_reappear_after_a_full_restart_with_clocks_an_hour_behind()
    {
        const int Count = 100;
        await using var cluster = CreateCluster(quorum: 3);
        cluster.Followers.ToList().ForEach(node => node.Clock.Set(-Hour));
        await cluster.StartAsync();

        // One key expires every 20 ms, so at any moment some keys have expired but are not deleted yet.
        var sets = Enumerable.Range(0, Count)
            .Select(i => cluster.Leader.ExecuteAsync($"SET short-{i} v PX {4000 + (i * 20)}"));
        Assert.All(await Task.WhenAll(sets), reply => Assert.Equal("+OK", reply));
        var beforeRestart = await Eventually.WaitForAsync(
            cluster.Leader.GetStateAsync,
            state => state.Store.Count < Count / 2,
            state => $"{state.Store.Count}",
            "half of the keys to expire");
        Assert.Equal("+OK", await cluster.Leader.ExecuteAsync("SET last v"));
        await Task.WhenAll(cluster.Nodes.Select(node => node.KillAsync()));

        cluster.Start(cluster.Followers);
        await cluster.WaitForStableLeaderAsync();

        foreach (var node in cluster.Followers)
        {
            var reappeared = (await node.GetStateAsync())
                .Store.Keys.Except(beforeRestart.Store.Keys)
                .Except(["last"])
                .ToList();
            Assert.True(
                reappeared.Count == 0,
                $"{node} has {reappeared.Count} expired keys: {string.Join(' ', reappeared.Take(5))} …");
        }
    }

    private static Task<string[]> ExecuteOnEachAsync(IEnumerable<ProcessNode> nodes, string command) =>
        Task.WhenAll(nodes.Select(node => node.ExecuteAsync(command)));

    private ProcessCluster CreateCluster(int quorum) =>
        new(output) { Network = new NamespaceNetwork(), WriteQuorum = quorum, WriteTimeoutMs = 2_500 };
}
