namespace KvStore.SystemTests.Libraries;

/// <summary>Three nodes and a proxy, each with the limits of a 1 GiB container, that a test class shares.</summary>
public sealed class BacklogCluster : IAsyncLifetime
{
    internal const long ContainerBytes = 1L << 30;

    private ProcessNode? _proxy;

    internal ProcessCluster Nodes { get; } = new(output: null)
    {
        Size = 3,
        Settings =
        {
            ["ALLOW_FLUSH"] = "", // The node's default, in place of the harness's.
            ["CACHE_SIZE_MB"] = "256",
            ["DOTNET_GCHeapHardLimit"] = $"{ContainerBytes * 3 / 4:x}", // What the runtime takes in a container.
        },
    };

    /// <summary>The primary endpoint.</summary>
    internal ProcessNode Proxy => _proxy ?? throw new InvalidOperationException("The cluster has not started.");

    /// <inheritdoc />
    public async ValueTask InitializeAsync()
    {
        await Nodes.StartAsync();
        _proxy = await Nodes.StartProxyAsync();
    }

    /// <inheritdoc />
    public async ValueTask DisposeAsync()
    {
        if (_proxy is not null)
        {
            await _proxy.DisposeAsync();
        }

        await Nodes.DisposeAsync();
    }
}
