namespace KvStore.SystemTests.Namespaces;

/// <summary>
/// Runs nodes in different regions, over lossy links. The latencies are exaggerated, so that scheduling delays on a
/// busy machine cannot be mistaken for them.
/// </summary>
[Collection(ExclusiveTests.Name)]
public sealed class WideAreaTests(ITestOutputHelper output)
{
    private const int FarMs = 1_500;
    private const int Writes = 10;

    [Fact]
    public async Task Writes_wait_only_for_the_nearest_followers_before_and_after_a_leadership_transfer()
    {
        var network = new NamespaceNetwork();
        await using var cluster =
            new ProcessCluster(output) { Network = network, WriteQuorum = 3, WriteTimeoutMs = 2_500 };
        await cluster.StartAsync();
        var term = (await cluster.Leader.GetStatusAsync()).GetInt64("term");
        int[] positionsMs = [0, 0, 0, 0, FarMs, FarMs];
        await network.EmulateLinksAsync((from, to) => LinkProperties.Between(positionsMs, from, to) with
        {
            Loss = 0.01,
            BitsPerSecond = to == 5 ? 1e7 : 1e9,
        });

        // These writes exceed the bandwidth of the slow link.
        for (var i = 0; i < Writes; i++)
        {
            Assert.Equal(3, await ReplicateAsync(cluster.Leader, $"{i}"));
        }

        Assert.Equal(term, (await cluster.Leader.GetStatusAsync()).GetInt64("term"));

        positionsMs = [80, 0, 0, 0, 0, 80];
        (await cluster.PostAdminAsync("/admin/handover/follower1")).AssertOk();
        positionsMs = [FarMs, 0, 0, 0, 0, FarMs];
        Assert.Equal(3, await ReplicateAsync(cluster["follower1"], "k"));
    }

    [Fact]
    public async Task Ten_minutes_with_a_round_trip_of_200_ms_cause_no_election()
    {
        var network = new NamespaceNetwork();
        await using var cluster = new ProcessCluster(output) { Network = network, WriteQuorum = 3 };
        await cluster.StartAsync();
        var term = (await cluster.Leader.GetStatusAsync()).GetInt64("term");
        await network.EmulateLinksAsync((_, _) => new LinkProperties(RoundTripMs: 200, Loss: 0.001));

        // The leader is idle for most of the time between two bursts.
        using var bursts = new PeriodicTimer(TimeSpan.FromSeconds(10));
        for (var burst = 0; burst < 60 && await bursts.WaitForNextTickAsync(TestRun.Token); burst++)
        {
            for (var i = 0; i < Writes; i++)
            {
                var write = await cluster.Leader.WriteAsync($"{i}", $"{burst}", cancellationToken: TestRun.Token);
                Assert.True(write.IsAcknowledged);
            }
        }

        Assert.Equal(term, (await cluster.Leader.GetStatusAsync()).GetInt64("term"));
    }

    // Writes a large value, and returns how many followers had acknowledged it by the time of the response.
    private static async Task<int?> ReplicateAsync(ProcessNode leader, string key)
    {
        var response = await leader.WriteAsync(key, new string('v', 100_000));
        Assert.True(response.IsAcknowledged, $"{response}");
        return response.ReplicatedTo;
    }
}
