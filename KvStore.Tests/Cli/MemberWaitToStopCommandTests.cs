using KvStore.Client;

namespace KvStore.Tests.Cli;

/// <summary><c>kvstore member wait-to-stop</c> against real nodes.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class MemberWaitToStopCommandTests
{
    [Fact]
    public async Task A_node_that_the_majority_needs_waits_until_the_missing_one_is_back()
    {
        await using var cluster = await StartWithoutFollower2Async(size: 3);

        foreach (var id in new string[][] { [], ["follower1"] })
        {
            var refusal = (await RunAsync(cluster, [.. id, "--max-time", "0.1"])).AssertExitCode(3);
            Assert.Contains("while follower2 is unreachable", refusal.Output, StringComparison.Ordinal);
        }

        (await RunAsync(cluster, "follower2")).AssertSuccess();
        (await RunAsync(cluster, "follower9")).AssertError(1, "follower9 is not a member");
        var waiting = RunAsync(cluster, "follower1");
        await cluster.StartNodeAsync("follower2");
        (await waiting).AssertSuccess();
    }

    [Fact]
    public async Task The_last_nodes_of_a_cluster_that_is_shut_down_do_not_wait_for_each_other()
    {
        await using var cluster = await StartWithoutFollower2Async(size: 3);

        var results = await Task.WhenAll(RunAsync(cluster, "leader"), RunAsync(cluster, "follower1"));

        Assert.All(results, result => result.AssertSuccess());
    }

    [Fact]
    public async Task Of_two_nodes_that_wait_for_each_other_one_stops_and_the_other_waits_for_its_return()
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 3 });
        foreach (var node in cluster.Followers)
        {
            await cluster.WaitForFollowerAsync(node.Id, peer => peer.GetString("state") == "healthy", "to be healthy");
            await new NodeClient(node.Client) { StatusTimeout = Eventually.Deadline }
                .AnnounceStopAsync(node.Address, TestRun.Token);
        }

        var second = RunAsync(cluster, "follower2");
        (await RunAsync(cluster, "follower1")).AssertSuccess();
        await cluster.StopNodeAsync("follower1");
        Assert.False(second.IsCompleted);
        await cluster.StartNodeAsync("follower1");

        Assert.Contains("cannot spare follower2 while follower1 is", (await second).AssertSuccess().Error);
    }

    [Theory]
    [InlineData(2, 0)]
    [InlineData(3, 3)]
    public async Task Five_nodes_spare_a_second_one_unless_the_write_quorum_needs_it(int writeQuorum, int exitCode)
    {
        await using var cluster = await StartWithoutFollower2Async(size: 5);
        await cluster.SetQuorumAsync(writeQuorum);

        (await RunAsync(cluster, "follower1", "--max-time", exitCode == 0 ? "60" : "0.1")).AssertExitCode(exitCode);
    }

    [Fact]
    public async Task Two_nodes_never_have_one_to_spare_and_do_not_wait()
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 2 });

        (await RunAsync(cluster, "follower1")).AssertSuccess();
    }

    private static async Task<TestCluster> StartWithoutFollower2Async(int size)
    {
        var cluster = await TestCluster.StartAsync(new() { Size = size });
        await cluster.StopNodeAsync("follower2");
        await cluster.WaitForFollowerAsync(
            "follower2", follower => follower.GetString("state") == "unreachable", "to be unreachable");
        return cluster;
    }

    private static Task<CliResult> RunAsync(TestCluster cluster, params string[] arguments) => KvStoreCli
        .RunAsync(["member", "wait-to-stop", .. arguments, "--node", cluster.Leader.Url], [], TestRun.Token)
        .WaitAsync(TimeSpan.FromMinutes(2), TestRun.Token);
}
