namespace KvStore.Tests.Harness;

/// <summary>A leader, a follower and a proxy for one test class alone.</summary>
public sealed class ProxiedCluster : IAsyncLifetime
{
    private TestProxy? _proxy;

    public TestCluster Nodes { get; } = new() { Size = 2 };

    /// <summary>Returns the proxy or the leader.</summary>
    public NodeEndpoint GetServer(bool isProxied) => isProxied ? _proxy! : Nodes.Leader;

    public async ValueTask InitializeAsync()
    {
        await Nodes.InitializeAsync();
        _proxy = await Nodes.StartProxyAsync();
    }

    public async ValueTask DisposeAsync()
    {
        await (_proxy?.DisposeAsync() ?? ValueTask.CompletedTask);
        await Nodes.DisposeAsync();
    }
}
