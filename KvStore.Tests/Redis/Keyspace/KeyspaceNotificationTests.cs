namespace KvStore.Tests.Redis;

/// <summary>Tests how a cluster configures and delivers keyspace notifications.</summary>
public sealed class KeyspaceNotificationTests
{
    [Fact]
    public async Task Every_node_delivers_the_events_and_the_setting_survives_a_failover()
    {
        await using var cluster = await TestCluster.StartAsync(new TestCluster { Size = 3 });
        using var leader = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var follower = await RedisClient.ConnectAsync(cluster.GetRedisPort("follower1"));
        using var local = await SubscribeAsync(cluster, "leader", "PSUBSCRIBE *");
        using var remote = await SubscribeAsync(cluster, "follower2", "PSUBSCRIBE __keyevent@*");
        await leader.ExecuteAsync("SET unnoticed 1");

        Assert.StartsWith("-READONLY", await follower.ExecuteAsync("CONFIG SET notify-keyspace-events AE"));
        Assert.Equal("+OK", await leader.ExecuteAsync("CONFIG SET notify-keyspace-events EA"));
        await leader.ExecuteAsync("SELECT 2");
        await leader.ExecuteAsync("HSET h f 1");
        await leader.ExecuteAsync("PEXPIRE h 100");

        await AssertEventsAsync(local, "hset h@2", "expire h@2", "expired h@2");
        await AssertEventsAsync(remote, "hset h@2", "expire h@2", "expired h@2");
        await cluster.WaitUntilVisibleEverywhereAsync();
        Assert.EndsWith("$2 AE", await follower.ExecuteAsync("CONFIG GET notify-keyspace-events"));
        Assert.Equal("+OK", await follower.ExecuteAsync("CONFIG SET notify-keyspace-events AE"));

        (await cluster.Client.PostAsync("/config/quorum", new { quorum = 1 })).AssertOk();
        await cluster.StopNodeAsync("leader");
        var newLeader = await cluster.WaitForLeaderAsync();
        (await newLeader.Client.PutKeyAsync("after", "1")).AssertOk();

        await AssertEventsAsync(remote, "set after");
    }

    [Fact]
    public async Task Http_writes_have_events_and_the_environment_applies_until_a_client_changes_the_setting()
    {
        await using var cluster = await TestCluster.StartAsync(
            new TestCluster { Size = 2, Settings = new() { ["NOTIFY_KEYSPACE_EVENTS"] = "EA" } });
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var subscriber = await SubscribeAsync(cluster, "follower1", "PSUBSCRIBE *");
        Assert.EndsWith("$2 AE", await client.ExecuteAsync("CONFIG GET notify-keyspace-events"));

        (await cluster.Client.PostAsync("/keys", new { key = "k", value = "v", ttl_seconds = 1000 })).AssertOk();
        (await cluster.Client.DeleteKeyAsync("k")).AssertOk();
        await client.ExecuteAsync("CONFIG SET notify-keyspace-events \"\"");
        await client.ExecuteAsync("SET unnoticed 1");
        await client.ExecuteAsync("CONFIG SET notify-keyspace-events El");
        await client.ExecuteAsync("LPUSH l 1");

        await AssertEventsAsync(subscriber, "set k", "expire k", "del k", "lpush l");
    }

    private static async Task<RedisClient> SubscribeAsync(TestCluster cluster, string nodeId, string command)
    {
        var subscriber = await RedisClient.ConnectAsync(cluster.GetRedisPort(nodeId));
        await subscriber.ExecuteAsync(command);
        return subscriber;
    }

    private static async Task AssertEventsAsync(RedisClient subscriber, params string[] events)
    {
        foreach (var expected in events)
        {
            Assert.Equal(expected, await KeyspaceEventTables.ReadMessageAsync(subscriber));
        }
    }
}
