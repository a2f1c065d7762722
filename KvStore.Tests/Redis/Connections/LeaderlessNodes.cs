namespace KvStore.Tests.Redis;

/// <summary>Runs the two remaining nodes of a four-node cluster, which are too few to elect a leader.</summary>
public sealed class LeaderlessNodes : IAsyncLifetime
{
    private readonly TestCluster _cluster = new() { Size = 4 };

    /// <summary>The Redis ports of the two nodes.</summary>
    public int[] Ports => [.. _cluster.Nodes.Select(node => node.RedisPort)];

    /// <summary>The services of the first node.</summary>
    public IServiceProvider Services => _cluster.Nodes[0].Services;

    /// <inheritdoc />
    public async ValueTask InitializeAsync()
    {
        await _cluster.InitializeAsync();
        await _cluster.StopNodeAsync("follower3");
        (await _cluster.PostAdminAsync("/admin/cut/600")).AssertOk();
        await _cluster.StopNodeAsync("leader");
        foreach (var node in _cluster.Nodes)
        {
            await node.WaitForStatusAsync("to lose its leader", status => !status.HasProperty("leader"));
        }

        using var publisher = await _cluster.Nodes[0].ConnectRedisAsync();
        using var subscriber = await _cluster.Nodes[1].ConnectRedisAsync();
        await subscriber.ExecuteAsync("SUBSCRIBE start");
        var firstMessage = subscriber.ReadReplyAsync();
        await Eventually.IsTrueAsync("the nodes to relay messages", async () =>
        {
            await publisher.ExecuteAsync("PUBLISH start 1");
            return firstMessage.IsCompleted;
        });
    }

    /// <inheritdoc />
    public ValueTask DisposeAsync() => _cluster.DisposeAsync();
}
