using KvStore.Node.Peers;
using KvStore.Node.Redis;
using KvStore.Resp;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Redis;

/// <summary>Pub/sub messages that a failover has overtaken.</summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class LateMessageTests
{
    // A leader that was frozen does this for a request that it had confirmed before.
    [Fact]
    public async Task A_deposed_leader_delivers_no_message_of_its_term_after_it_has_reconnected()
    {
        await using var cluster = await TestCluster.StartAsync(
            new() { Size = 3, Settings = { ["PREFERRED_LEADER"] = "none" } });
        var deposed = await cluster.WaitForStableLeaderAsync();
        var term = (await deposed.GetJsonAsync("/")).GetInt64("term");
        var peers = deposed.Services.GetRequiredService<PeerConnectionManager>();
        peers.Isolate(TimeSpan.FromHours(1));
        await Eventually.IsTrueAsync(
            "a successor", () => Task.FromResult(cluster.Nodes.Any(node => node != deposed && node.IsLeader)));
        peers.Isolate(TimeSpan.Zero);
        await Eventually.IsTrueAsync("the deposed leader to step down", () => Task.FromResult(!deposed.IsLeader));
        var successor = await cluster.WaitForStableLeaderAsync();
        using var local = await deposed.ConnectRedisAsync();
        using var remote = await successor.ConnectRedisAsync();
        await Task.WhenAll(local.ExecuteAsync("SUBSCRIBE news"), remote.ExecuteAsync("SUBSCRIBE news"));
        var late = new Publication(PublicationKind.Plain, "news"u8.ToArray(), "late"u8.ToArray());

        // The second message has passed the first check just before its node learned of the successor.
        var broker = deposed.Services.GetRequiredService<RedisServer>().PubSub;
        broker.Publish(Reply.Ok with { Publications = [late] }, term);
        deposed.Services.GetRequiredService<PubSubRelay>().Send(late, term);
        var receiving = remote.ReadReplyAsync();
        await Eventually.IsTrueAsync("a message to arrive", async () =>
        {
            await deposed.ExecuteAsync("PUBLISH news current");
            return receiving.IsCompleted;
        });

        Assert.EndsWith(" current", await local.ReadReplyAsync());
        Assert.EndsWith(" current", await receiving);
    }
}
