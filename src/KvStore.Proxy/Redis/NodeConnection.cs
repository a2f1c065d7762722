using KvStore.Transport;

namespace KvStore.Proxy;

/// <summary>A stream to the node's Redis listener, on behalf of one client.</summary>
internal sealed record NodeConnection(Upstream Node, TunnelStream Stream) : IAsyncDisposable
{
    private volatile bool _isAbandoned;

    /// <summary>Whether the proxy has ended the stream in order to move the session.</summary>
    public bool IsAbandoned => _isAbandoned;

    public void Abandon()
    {
        _isAbandoned = true;
        Stream.Abort();
    }

    public ValueTask DisposeAsync()
    {
        Stream.Abort();
        return Stream.DisposeAsync();
    }
}
