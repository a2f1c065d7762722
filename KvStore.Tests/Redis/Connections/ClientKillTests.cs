using System.Net;
using KvStore.Node.Redis;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Redis;

/// <summary>Tests <c>CLIENT KILL</c>, directly and through a proxy.</summary>
public sealed class ClientKillTests(ProxiedCluster cluster) : IClassFixture<ProxiedCluster>
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_killed_client_is_gone_for_the_next_command(bool isProxied)
    {
        using var client = await cluster.GetServer(isProxied).ConnectRedisAsync();
        for (var round = 0; round < 20; round++)
        {
            using var victim = await cluster.GetServer(isProxied).ConnectRedisAsync();
            var id = (await victim.ExecuteAsync("CLIENT ID"))[1..];
            await victim.ExecuteAsync("SUBSCRIBE news");

            var replies = await client.ExecutePipelineAsync(
                $"CLIENT KILL ID {id}",
                $"CLIENT LIST ID {id}",
                $"CLIENT KILL ID {id}",
                "PUBLISH news a",
                "PUBSUB CHANNELS",
                "INFO clients");

            Assert.Equal([":1", "$0 ", ":0", ":0", "*0"], replies[..^1]);
            Assert.Contains("pubsub_clients:0", replies[^1], StringComparison.Ordinal);
        }
    }

    // The follower has no other clients, whereas the leader has the proxy.
    [Fact]
    public Task LADDR_selects_the_clients_of_a_local_address() => AssertLaddrSelectsAsync(cluster.Nodes.Followers[0]);

    [Fact]
    public async Task LADDR_works_on_a_node_that_listens_on_all_addresses()
    {
        await using var own = new TestCluster { Size = 2 };
        await own.StartNodeAsync("follower1");
        var url = own.GetUrl("leader").Replace("127.0.0.1", "*", StringComparison.Ordinal);
        var port = (await own.StartNodeAsync("leader", new() { ["urls"] = url })).RedisPort;
        await using var node = new NodeEndpoint("leader", new Uri(own.GetUrl("leader")), port);
        await node.WaitForHealthAsync(HttpStatusCode.OK);

        await AssertLaddrSelectsAsync(node);
    }

    [Fact]
    public async Task Counting_takes_constant_time_again_once_a_killed_subscriber_has_closed()
    {
        var server = cluster.Nodes.Leader.Services.GetRequiredService<RedisServer>();
        using var victim = await cluster.Nodes.Leader.ConnectRedisAsync();
        var id = (await victim.ExecuteAsync("CLIENT ID"))[1..];
        await victim.ExecuteAsync("SUBSCRIBE sports");
        var connection = server.Connections.Single(client => $"{client.Id}" == id);
        var subscriber = connection.Subscriber!;

        connection.Kill();
        connection.Kill();
        Assert.Null(await victim.ReadReplyAsync());
        server.PubSub.OnKilled(subscriber);

        await Eventually.IsTrueAsync(
            "no killed subscribers", () => Task.FromResult(!server.PubSub.HasKilledSubscribers));
    }

    private static async Task AssertLaddrSelectsAsync(NodeEndpoint node)
    {
        using var client = await node.ConnectRedisAsync();
        using var victim = await node.ConnectRedisAsync();
        await victim.ExecuteAsync("PING");

        Assert.Equal(":0", await client.ExecuteAsync("CLIENT KILL LADDR 127.0.0.1:1"));
        Assert.Equal(":1", await client.ExecuteAsync($"CLIENT KILL LADDR 127.0.0.1:{node.RedisPort}"));
        Assert.Null(await victim.ReadReplyAsync());
    }
}
