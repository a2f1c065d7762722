using KvStore.Transport;

namespace KvStore.Proxy;

/// <summary>A stream to the node's Redis listener, on behalf of one client.</summary>
internal sealed record NodeConnection(Upstream Node, TunnelStream Stream) : IAsyncDisposable
{
    public ValueTask DisposeAsync()
    {
        Stream.Abort();
        return Stream.DisposeAsync();
    }
}
