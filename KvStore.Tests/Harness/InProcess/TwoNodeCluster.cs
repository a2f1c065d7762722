namespace KvStore.Tests.Harness;

/// <summary>
/// A leader and a follower for one test class alone, whose tests may therefore stall a node, change its users or read
/// its counters. The leader of two nodes keeps its role and its lease however long it stalls.
/// </summary>
public sealed class TwoNodeCluster : IAsyncLifetime
{
    public TestCluster Nodes { get; } = new() { Size = 2 };

    public ValueTask InitializeAsync() => Nodes.InitializeAsync();

    public ValueTask DisposeAsync() => Nodes.DisposeAsync();
}
