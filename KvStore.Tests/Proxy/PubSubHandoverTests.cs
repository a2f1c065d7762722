using KvStore.Node.Redis;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Proxy;

/// <summary>Tests that a proxy's subscribers receive what its clients publish during a change of leader.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class PubSubHandoverTests
{
    [Fact]
    public async Task A_message_that_waits_behind_a_write_when_the_leader_shuts_down_reaches_the_subscriber()
    {
        await using var test = await RelayScenario.StartAsync();
        var cluster = test.Cluster;
        var subscriber = await test.ConnectAsync("SUBSCRIBE news");
        var publisher = await test.ConnectAsync("INCR n");
        await Task.WhenAll(cluster.Followers.Select(follower => cluster.PauseReplicationAsync(follower.Id)));
        var lastIndex = await cluster.GetLastIndexAsync();
        await publisher.SendAsync("INCR n\r\nPUBLISH news first\r\nINCR n\r\n"u8.ToArray());
        await Eventually.IsTrueAsync("both writes", async () => await cluster.GetLastIndexAsync() >= lastIndex + 2);

        cluster.Leader.BeginShutdown();
        var server = cluster.Leader.Services.GetRequiredService<RedisServer>();
        await Eventually.IsTrueAsync(
            "the shutdown", () => Task.FromResult(server.Connections.All(client => client.IsCloseRequested)));
        foreach (var follower in cluster.Followers)
        {
            (await cluster.PostAdminAsync($"/admin/replication/{follower.Id}/resume")).AssertOk();
        }

        foreach (var expected in new[] { ":2", ":1", ":3" })
        {
            Assert.Equal(expected, await publisher.ReadReplyAsync());
        }

        await cluster.StopNodeAsync("leader");
        Assert.Equal(":1", await publisher.ExecuteAsync("PUBLISH news second"));
        Assert.Equal("*3 $7 message $4 news $5 first", await subscriber.ReadReplyAsync());
        Assert.Equal("*3 $7 message $4 news $6 second", await subscriber.ReadReplyAsync());
    }

    [Fact]
    public async Task A_subscriber_that_is_too_slow_to_move_is_disconnected_rather_than_missing_a_message()
    {
        await using var test = await RelayScenario.StartAsync();
        var subscriber = await test.ConnectAsync("SUBSCRIBE news");

        // The subscriber does not read these, and they exceed the buffers between the proxy and it.
        var backlog = Enumerable.Repeat($"PUBLISH news {new string('x', 1 << 20)}", 16);
        var publisher = await test.ConnectAsync([.. backlog]);
        await test.TransferLeadershipAsync("follower1");

        Assert.Equal(":0", await publisher.ExecuteAsync("PUBLISH news missed"));
        await Assert.ThrowsAnyAsync<IOException>(async () =>
        {
            await subscriber.SendAsync(RedisClient.Encode("PING"));
            string reply;
            do
            {
                reply = await subscriber.ReadReplyAsync() ?? throw new EndOfStreamException();
            }
            while (!reply.Contains("pong", StringComparison.Ordinal));
        });
    }

    [Theory]
    [InlineData(false, false)]
    [InlineData(false, true)]
    [InlineData(true, true)]
    public async Task Under_load_a_subscriber_receives_every_message_once_and_in_order(bool shutsDown, bool pings)
    {
        const int Depth = 10;
        await using var test = await RelayScenario.StartAsync();
        var publisher = await test.ConnectAsync("HELLO 3", "SUBSCRIBE other");

        // Many channels lengthen the time in which the subscriber is on neither leader.
        const int Channels = 5_000;
        var subscriber = await test.ConnectAsync("SUBSCRIBE counts");
        var channels = string.Join(' ', Enumerable.Range(0, Channels));
        await subscriber.SendAsync(RedisClient.Encode($"SUBSCRIBE {channels}"));
        for (var i = 0; i < Channels; i++)
        {
            await subscriber.ReadReplyAsync();
        }

        var handover = HandOverAsync();
        var publishing = PublishAsync();
        var received = 0;
        while (await subscriber.ReadReplyAsync() is var reply && reply != "*3 $7 message $6 counts $3 end")
        {
            if (reply?.Contains("pong", StringComparison.Ordinal) != true)
            {
                Assert.EndsWith($" {received++}", reply, StringComparison.Ordinal);
            }
        }

        Assert.Equal(await publishing, received);
        await handover;

        async Task HandOverAsync()
        {
            if (shutsDown)
            {
                test.Cluster.Leader.BeginShutdown();
            }

            await (shutsDown ? test.Cluster.StopNodeAsync("leader") : test.TransferLeadershipAsync("follower1"));
            await test.Proxy.WaitForMetricAsync("redis_moves", 2);
        }

        async Task<int> PublishAsync()
        {
            var count = 0;
            for (; !handover.IsCompleted; count += Depth)
            {
                var pipeline = Enumerable.Range(count, Depth).Select(n => $"INCR n\r\nPUBLISH counts {n}\r\n");
                await publisher.SendAsync(Encoding.ASCII.GetBytes(string.Concat(pipeline)));
                await subscriber.SendAsync(pings ? RedisClient.Encode("PING") : []);
                for (var i = 0; i < 2 * Depth; i++)
                {
                    Assert.StartsWith(":", await publisher.ReadReplyAsync(), StringComparison.Ordinal);
                }
            }

            await publisher.ExecuteAsync("PUBLISH counts end");
            return count;
        }
    }
}
