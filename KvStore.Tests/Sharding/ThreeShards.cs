namespace KvStore.Tests.Sharding;

/// <summary>
/// Three shards for one test class. The first has the keys <c>b</c> and <c>f</c>, the second <c>c</c>, and the third
/// <c>a</c>. Only the second has followers.
/// </summary>
public sealed class ThreeShards : IAsyncLifetime
{
    public TestShard[] All { get; } = [new("shard1"), new("shard2", size: 3), new("shard3")];

    public async ValueTask InitializeAsync() => await TestShard.StartAllAsync(All);

    public async ValueTask DisposeAsync() => await Task.WhenAll(All.Select(shard => shard.DisposeAsync().AsTask()));
}
