namespace KvStore.Tests.Harness;

/// <summary>A shared cluster with <c>FLUSHALL</c> enabled, for tests that need an empty keyspace.</summary>
[CollectionDefinition(Name)]
public sealed class FlushableCluster : ICollectionFixture<FlushableCluster>, IAsyncLifetime
{
    public const string Name = "flushable cluster";
    public const int CacheMb = 32;

    public TestCluster Nodes { get; } =
        new() { Settings = new() { ["ALLOW_FLUSH"] = "true", ["CACHE_SIZE_MB"] = $"{CacheMb}" } };

    public int GetRedisPort(string node) => Nodes.GetRedisPort(node);

    public ValueTask InitializeAsync() => Nodes.InitializeAsync();

    public ValueTask DisposeAsync() => Nodes.DisposeAsync();
}
