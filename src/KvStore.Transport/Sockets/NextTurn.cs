using System.Runtime.CompilerServices;

namespace KvStore.Transport;

/// <summary>
/// Awaiting this lets the current thread do its other work first. A poller's thread continues after its ready sockets;
/// any other thread leaves the rest to the thread pool.
/// </summary>
/// <remarks>Unlike <see cref="Task.Yield"/>, it does not move the work of a socket thread to the thread pool.</remarks>
public sealed class NextTurn : INotifyCompletion, IThreadPoolWorkItem
{
    private Action? _continuation;

    /// <summary>Always false.</summary>
    public bool IsCompleted => false;

    /// <summary>Supports <c>await</c>.</summary>
    public NextTurn GetAwaiter() => this;

    /// <summary>Supports <c>await</c>.</summary>
    public void GetResult() => _continuation = null;

    /// <inheritdoc/>
    public void OnCompleted(Action continuation)
    {
        _continuation = continuation;
        Poller.Schedule(Poller.Current, this);
    }

    void IThreadPoolWorkItem.Execute() => _continuation!();
}
