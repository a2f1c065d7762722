namespace KvStore.Tests.Redis;

/// <summary>Runs two connected nodes of a four-node cluster, which are too few to elect a leader.</summary>
public sealed class LeaderlessNodes : IAsyncLifetime
{
    private readonly TestCluster _cluster = new() { Size = 4 };

    /// <summary>The Redis ports of the two nodes.</summary>
    public int[] Ports => [.. _cluster.Nodes.Select(node => node.RedisPort)];

    /// <summary>The services of the first node.</summary>
    public IServiceProvider Services => _cluster.Leader.Services;

    /// <inheritdoc />
    public async Task InitializeAsync()
    {
        using var publisher = await (await _cluster.StartNodeAsync("leader")).ConnectRedisAsync();
        using var subscriber = await (await _cluster.StartNodeAsync("follower1")).ConnectRedisAsync();
        await subscriber.ExecuteAsync("SUBSCRIBE start");
        var firstMessage = subscriber.ReadReplyAsync();
        await Eventually.IsTrueAsync("the nodes to relay messages", async () =>
        {
            await publisher.ExecuteAsync("PUBLISH start 1");
            return firstMessage.IsCompleted;
        });
    }

    /// <inheritdoc />
    public Task DisposeAsync() => _cluster.DisposeAsync();
}
