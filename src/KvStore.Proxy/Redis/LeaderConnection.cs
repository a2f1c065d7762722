using KvStore.Transport;

namespace KvStore.Proxy;

/// <summary>A stream to the leader's Redis listener, on behalf of one client.</summary>
internal sealed record LeaderConnection(Leader Leader, TunnelStream Stream) : IAsyncDisposable
{
    public ValueTask DisposeAsync()
    {
        Stream.Abort();
        return Stream.DisposeAsync();
    }
}
