using KvStore.Node.Redis;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Proxy;

/// <summary>A leader, two followers and a proxy whose reader endpoint uses both of them.</summary>
public sealed class ReaderScenario : IAsyncLifetime
{
    public TestCluster Cluster { get; init; } = new() { Size = 3 };

    public TestProxy Proxy { get; private set; } = null!;

    public static async Task<ReaderScenario> StartAsync()
    {
        var scenario = new ReaderScenario();
        await scenario.InitializeAsync();
        return scenario;
    }

    public async ValueTask InitializeAsync()
    {
        await Cluster.InitializeAsync();
        await Cluster.SetQuorumAsync(1);
        Proxy = await Cluster.StartProxyAsync();
        await WaitForAllNodesAsync();
    }

    public Task WaitForAllNodesAsync() => Eventually.IsTrueAsync(
        "the proxy to use every node",
        () => Task.FromResult(Proxy.Tracker.Readers is { Suspended: [] } readers && readers.CountClients().Count == 3));

    public async ValueTask DisposeAsync()
    {
        await Proxy.DisposeAsync();
        await Cluster.DisposeAsync();
    }

    /// <summary>Connects to the reader endpoint. Two clients in a row are on different followers.</summary>
    internal async Task<RedisClient> ConnectAsync()
    {
        var client = await RedisClient.ConnectAsync(Proxy.ReaderPort);
        Assert.Equal("+PONG", await client.ExecuteAsync("PING"));
        return client;
    }

    /// <summary>Returns the ID of the node that serves a client.</summary>
    internal async Task<string> FindNodeAsync(RedisClient client)
    {
        var info = await client.ExecuteAsync("CLIENT INFO");
        return Cluster.Nodes.Single(node => info.Contains($" laddr=127.0.0.1:{node.RedisPort} ")).Id;
    }

    /// <param name="nodeId">The node on which a client is to block.</param>
    /// <param name="reply">Ends the wait too, for a command that blocks only for a while.</param>
    internal Task WaitUntilBlockedAsync(string nodeId, Task? reply = null) => Eventually.IsTrueAsync(
        $"a reader to block on {nodeId}",
        () => Task.FromResult(reply is { IsCompleted: true }
            || Cluster[nodeId].Services.GetRequiredService<RedisServer>().Connections.Any(IsBlocked)));

    private static bool IsBlocked(RedisConnection client) => client.IsBlocked;
}
