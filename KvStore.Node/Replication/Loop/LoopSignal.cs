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
    private TimeSpan? _nextTimeout;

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
    /// <param name="timeout">Replaces what is left of the wait's timeout.</param>
    public void KeepWaiting(TimeSpan timeout) => _nextTimeout = timeout;

    /// <summary>Waits for <see cref="Wake"/>, a socket's event or the timeout. Call it on the loop.</summary>
    /// <returns>The longest time by which the thread has overslept; zero if it has not.</returns>
    public TimeSpan Wait(TimeSpan timeout)
    {
        _loopThread = Thread.CurrentThread;
        _isWaiting = true;
        var overslept = TimeSpan.Zero;
        do
        {
            _nextTimeout = null;
            var startedAt = Stopwatch.GetTimestamp();
            Sleep(timeout);
            var overrun = Stopwatch.GetElapsedTime(startedAt) - timeout;
            if (overrun > overslept)
            {
                overslept = overrun;
            }

            timeout = _nextTimeout ?? TimeSpan.Zero;
        }
        while (!Interlocked.Exchange(ref _isWoken, false) && timeout > TimeSpan.Zero);

        _isWaiting = false;
        return overslept;
    }

    private void Sleep(TimeSpan timeout)
    {
        if (poller is not null)
        {
            poller.Wait(timeout);
            return;
        }

        _signaled.Wait((int)Math.Ceiling(timeout.TotalMilliseconds));
        _signaled.Reset(); // The iteration that follows serves any wake-up that this discards.
    }
}
