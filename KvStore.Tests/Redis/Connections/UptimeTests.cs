namespace KvStore.Tests.Redis;

public sealed class UptimeTests
{
    [Fact]
    public async Task The_first_INFO_counts_the_uptime_from_the_start_of_the_node()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster { Size = 2 });
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await Eventually.IsTrueAsync("the connection to be two seconds old", async () =>
        {
            var info = await client.ExecuteAsync("CLIENT INFO");
            return !info.Contains(" age=0 ", StringComparison.Ordinal)
                && !info.Contains(" age=1 ", StringComparison.Ordinal);
        });

        var server = await client.ExecuteAsync("INFO server");

        Assert.DoesNotContain("uptime_in_seconds:0", server, StringComparison.Ordinal);
    }
}
