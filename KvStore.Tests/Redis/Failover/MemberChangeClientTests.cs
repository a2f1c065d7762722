using System.Net;
using StackExchange.Redis;

namespace KvStore.Tests.Redis;

/// <summary>What Redis clients see when the members change.</summary>
public sealed class MemberChangeClientTests
{
    [Fact]
    public async Task A_member_is_offered_to_clients_only_while_it_is_a_voter()
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 1 });
        using var client = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        using var events = await RedisClient.ConnectAsync(cluster.GetRedisPort("leader"));
        await events.ExecuteAsync("PSUBSCRIBE +s[ld]*");
        Assert.Matches(@"num-slaves \$1 0 .* quorum \$1 1 ", await client.ExecuteAsync("SENTINEL master mymaster"));

        // A paused learner is connected, but cannot catch up.
        (await cluster.AddMemberAsync(cluster.Leader, "new", cluster.GetUrl("new"))).AssertOk();
        (await cluster.PostAdminAsync("/admin/replication/new/pause")).AssertOk();
        var node = await cluster.StartJoiningNodeAsync("new", cluster.Leader);
        await cluster.WaitForFollowerAsync("new", peer => peer.GetString("state") == "paused", "a connection");
        var port = cluster.GetRedisPort("new");
        using var newClient = await RedisClient.ConnectAsync(port);
        Assert.Matches("^-LOADING new is not a voting member", await newClient.ExecuteAsync("GET k"));
        await AssertReplicasAsync(0);

        (await cluster.PostAdminAsync("/admin/replication/new/resume")).AssertOk();
        var instance = $"slave 127.0.0.1:{port} 127.0.0.1 {port} @ mymaster 127.0.0.1 {cluster.GetRedisPort("leader")}";
        Assert.Matches($@"\+slave \$\d+ {instance}$", await events.ReadReplyAsync());
        await cluster.WaitUntilVoterAsync(node);
        await AssertReplicasAsync(1);
        Assert.Matches("^\\*3 ", await newClient.ExecuteAsync("SUBSCRIBE news"));

        (await cluster.RemoveMemberAsync(cluster.Leader, "new")).AssertOk();
        Assert.Matches($@"\+sdown \$\d+ {instance}$", await events.ReadReplyAsync());
        await AssertReplicasAsync(0);
        Assert.Null(await newClient.ReadReplyAsync());
        using var lateClient = await RedisClient.ConnectAsync(port);
        Assert.Matches("^-LOADING new has been removed", await lateClient.ExecuteAsync("SENTINEL masters"));

        async Task AssertReplicasAsync(int count)
        {
            Assert.Matches($@"^\*{count}\b", await client.ExecuteAsync("SENTINEL replicas mymaster"));
            Assert.Matches($@"^\*{count}\b", await client.ExecuteAsync("SENTINEL sentinels mymaster"));
            Assert.Matches($@"num-slaves \$1 {count} ", await client.ExecuteAsync("SENTINEL master mymaster"));
            Assert.Matches($"connected_slaves:{count}", await client.ExecuteAsync("INFO replication"));
            Assert.Matches($@"master :\d+ \*{count}\b", await client.ExecuteAsync("ROLE"));
            Assert.Equal("+OK", await client.ExecuteAsync("SET k v"));
            Assert.Equal($":{count}", await client.ExecuteAsync("WAIT 1 1"));
        }
    }

    [Fact]
    public async Task A_Sentinel_client_follows_to_a_leader_that_was_added_later()
    {
        await using var cluster = await TestCluster.StartAsync(new() { Size = 2 });
        using var redis = await ConnectionMultiplexer.ConnectAsync(
            $"127.0.0.1:{cluster.GetRedisPort("leader")},127.0.0.1:{cluster.GetRedisPort("follower1")},"
            + "serviceName=mymaster");
        Assert.True(await Eventually.SucceedsAsync(() => redis.GetDatabase().StringSetAsync("k", "before")));

        var successor = await cluster.AddNodeAsync("new");
        (await cluster.PostAdminAsync("/admin/handover/new")).AssertOk();
        (await cluster.RemoveMemberAsync(successor, "leader")).AssertOk();
        await cluster.Leader.WaitForHealthAsync(HttpStatusCode.ServiceUnavailable, "has been removed");

        await Eventually.SucceedsAsync(() => redis.GetDatabase().StringSetAsync("k", "after"));
        Assert.Equal("after", await successor.Client.GetValueAsync("k"));
    }
}
