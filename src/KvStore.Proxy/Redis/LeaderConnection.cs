using System.IO.Pipelines;
using KvStore.Transport;

namespace KvStore.Proxy;

/// <summary>A stream to the leader's Redis listener, on behalf of one client.</summary>
internal sealed class LeaderConnection(Leader leader, TunnelStream stream) : IAsyncDisposable
{
    public Leader Leader => leader;

    public PipeReader Input => stream.Input;

    public PipeWriter Output => stream.Output;

    /// <summary>Tells the node that no more requests follow, after the ones that have been written.</summary>
    public Task ShutdownSendAsync() => stream.ShutdownSendAsync();

    /// <summary>Makes the pending read and send complete. Thread-safe.</summary>
    public void Abort() => stream.Abort();

    public ValueTask DisposeAsync()
    {
        Abort();
        return stream.DisposeAsync();
    }
}
