using KvStore.Tests.Api;

namespace KvStore.Tests.Redis;

/// <summary>A cluster that tests share which may delete all its keys.</summary>
[CollectionDefinition(Name)]
public sealed class FlushableCluster : ICollectionFixture<FlushableCluster>, IAsyncLifetime
{
    public const string Name = "a cluster that is flushed";

    public TestCluster Nodes { get; } = new() { Settings = new() { ["ALLOW_FLUSH"] = "true" } };

    public int GetRedisPort(string node) => Nodes.GetRedisPort(node);

    public Task InitializeAsync() => Nodes.InitializeAsync();

    public Task DisposeAsync() => Nodes.DisposeAsync();
}
