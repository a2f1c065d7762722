namespace KvStore.Tests.Redis;

/// <summary>Runs the <see cref="DatabaseScenarios"/> on a cluster, and adds those in which Redis differs.</summary>
[Collection(FlushableCluster.Name)]
public sealed class DatabaseConnectionTests(FlushableCluster cluster) : DatabaseScenarios
{
    [Fact]
    public async Task A_follower_reads_from_the_selected_database()
    {
        using var leader = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await PipelineAsync(leader, "SET k 0", "SELECT 1", "SET k 1");

        await cluster.Nodes.WaitUntilVisibleEverywhereAsync();
        using var follower = await RedisClient.ConnectAsync(cluster.GetRedisPort("follower1"));
        Assert.Equal("+OK $1 1", await PipelineAsync(follower, "SELECT 1", "GET k"));
        Assert.Contains(" db=1 ", await follower.ExecuteAsync("CLIENT INFO"), StringComparison.Ordinal);
    }

    // Redis sends no invalidation here, which leaves client caches stale.
    [Fact]
    public Task A_swap_invalidates_client_caches() =>
        A_change_to_another_database_than_0_invalidates_client_caches("SWAPDB 0 1", ">2 $10 invalidate _");

    protected override Task<int> StartServerAsync() => Task.FromResult(cluster.GetRedisPort("leader"));
}
