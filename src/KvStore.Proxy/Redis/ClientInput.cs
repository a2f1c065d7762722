using System.IO.Pipelines;

namespace KvStore.Proxy;

/// <summary>
/// A client's input, which is read first while its session attaches to a leader, and then while it is relayed there.
/// The flags are thread-safe.
/// </summary>
internal sealed class ClientInput(PipeReader reader)
{
    /// <summary>Whether the client has disconnected, or has sent the end of its stream.</summary>
    public volatile bool IsDone;

    private volatile bool _isStopped;

    public PipeReader Reader => reader;

    /// <summary>Whether the task that is reading must return, and leave the rest to the next one.</summary>
    public bool IsStopped => _isStopped;

    /// <summary>Whether bytes have been discarded, so that the rest is not made of requests.</summary>
    public bool IsDiscarded { get; private set; }

    /// <summary>Lets the next task read. The previous one must have returned.</summary>
    public void Resume() => _isStopped = false;

    /// <summary>
    /// Discards the input until it ends or <see cref="Stop"/> is called. A client may not read its replies until it
    /// has sent its whole pipeline.
    /// </summary>
    public async Task DiscardAsync()
    {
        for (var hasEnded = false; !hasEnded && !IsStopped;)
        {
            var received = await reader.ReadAsync();
            IsDiscarded |= !received.Buffer.IsEmpty;
            reader.AdvanceTo(received.Buffer.End);
            hasEnded = received.IsCompleted;
        }
    }

    public void Stop()
    {
        _isStopped = true;
        reader.CancelPendingRead();
    }
}
