using KvStore.Tests.Api;

namespace KvStore.Tests.Redis;

/// <summary>Runs two connected nodes of a four-node cluster, which are too few to elect a leader.</summary>
public sealed class LeaderlessNodes : IAsyncLifetime
{
    private static readonly string[] Ids = ["leader", "follower1", "follower2", "follower3"];

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("kvstore-pubsub-tests-");
    private readonly Dictionary<string, string> _urls =
        Ids.ToDictionary(id => id, _ => $"http://127.0.0.1:{FreePort.Next()}");
    private readonly List<TestNode> _nodes = [];

    /// <summary>The Redis ports of the two nodes.</summary>
    public int[] Ports { get; } = [FreePort.Next(), FreePort.Next()];

    /// <inheritdoc />
    public async Task InitializeAsync()
    {
        var nodeList = string.Join(',', Ids.Select(id => $"{id}={_urls[id]}"));
        foreach (var (id, port) in Ids.Zip(Ports))
        {
            _nodes.Add(await TestNode.StartAsync(
                id,
                _urls[id],
                new("NODES", nodeList),
                new("DATA_DIR", Path.Combine(_directory.FullName, id)),
                new("REDIS_PORT", $"{port}")));
        }

        using var publisher = await RedisClient.ConnectAsync(Ports[0]);
        using var subscriber = await RedisClient.ConnectAsync(Ports[1]);
        await subscriber.ExecuteAsync("SUBSCRIBE start");
        var firstMessage = subscriber.ReadReplyAsync();
        await Eventually.IsTrueAsync("the nodes to relay messages", async () =>
        {
            await publisher.ExecuteAsync("PUBLISH start 1");
            return firstMessage.IsCompleted;
        });
    }

    /// <inheritdoc />
    public async Task DisposeAsync()
    {
        await Task.WhenAll(_nodes.Select(node => node.DisposeAsync().AsTask()));
        _directory.Delete(recursive: true);
    }
}
