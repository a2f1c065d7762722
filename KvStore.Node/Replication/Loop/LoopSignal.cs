using System.Diagnostics;
using System.Diagnostics.CodeAnalysis;
using KvStore.Transport;

namespace KvStore.Node.Replication;

/// <summary>The auto-reset event on which the replication loop sleeps between iterations.</summary>
/// <param name="poller">
/// The poller of the peer sockets, which the loop reads while it waits; null when the .NET runtime's sockets are used.
/// </param>
[SuppressMessage("Design", "CA1001", Justification = "The event never creates its wait handle.")]
internal sealed class LoopSignal(Poller? poller = null)
{
    private readonly ManualResetEventSlim _signaled = new(initialState: false, spinCount: 0);
    private Thread? _loopThread;
    private bool _isWaiting;
    private bool _isWoken;
    private bool _keepsWaiting;

    /// <summary>The poller on which the loop reads peer sockets; null when the runtime's sockets are used.</summary>
    public Poller? Poller => poller;

    /// <summary>Whether the caller runs on the loop's thread, for a socket's event within <see cref="Wait"/>.</summary>
    public bool IsInWait => Thread.CurrentThread == _loopThread && _isWaiting;

    /// <summary>Wakes the loop. If the loop is awake, its next wait returns immediately. Thread-safe.</summary>
    public void Wake()
    {
        if (poller is null)
        {
            _signaled.Set();
        }
        else if (Thread.CurrentThread != _loopThread)
        {
            Volatile.Write(ref _isWoken, true);
            poller.Wake();
        }
        else if (_isWaiting) // Otherwise the loop checks for its own work before it sleeps.
        {
            Volatile.Write(ref _isWoken, true);
        }
    }

    /// <summary>Says that a socket's event needs no iteration. Call it only if <see cref="IsInWait"/>.</summary>
    public void KeepWaiting() => _keepsWaiting = true;

    /// <summary>Waits for <see cref="Wake"/>, a socket's event or the timeout. Call it on the loop.</summary>
    public void Wait(TimeSpan timeout)
    {
        _loopThread = Thread.CurrentThread;
        if (poller is not null)
        {
            Poll(poller, timeout);
            return;
        }

        _signaled.Wait((int)Math.Ceiling(timeout.TotalMilliseconds));
        _signaled.Reset(); // The iteration that follows serves any wake-up that this discards.
    }

    private void Poll(Poller sockets, TimeSpan timeout)
    {
        var startedAt = Stopwatch.GetTimestamp();
        var remaining = timeout;
        _isWaiting = true;
        do
        {
            _keepsWaiting = false;
            sockets.Wait(remaining);
        }
        while (!Interlocked.Exchange(ref _isWoken, false)
            && _keepsWaiting
            && (remaining = timeout - Stopwatch.GetElapsedTime(startedAt)) > TimeSpan.Zero);

        _isWaiting = false;
    }
}
