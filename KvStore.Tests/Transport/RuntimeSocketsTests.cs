using System.Net;

namespace KvStore.Tests.Transport;

/// <summary>Tests <c>SOCKETS=runtime</c>, the alternative to the epoll transport.</summary>
public sealed class RuntimeSocketsTests
{
    [Fact]
    public async Task A_cluster_serves_both_protocols_and_replicates_with_the_runtime_sockets()
    {
        await using var cluster =
            await TestCluster.StartAsync(new TestCluster { Size = 3, Settings = new() { ["SOCKETS"] = "runtime" } });
        (await cluster.Client.PostAsync("/keys", new { key = "a", value = "1" })).AssertJson(HttpStatusCode.OK);
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        Assert.Equal(":2", await client.ExecuteAsync("INCR a"));
        await cluster.WaitForConvergenceAsync();
    }
}
