using KvStore.Node.Transport;

namespace KvStore.Node.Replication;

/// <summary>Where the loop's thread sleeps, until its time is over or somebody wakes it.</summary>
/// <param name="poller">
/// Reads the sockets of other nodes meanwhile, on the same thread; null where the runtime reads them.
/// </param>
internal sealed class LoopSignal(Poller? poller = null)
{
    private readonly object _gate = new();
    private bool _isCalled;
    private Thread? _loop;

    /// <summary>
    /// Wakes the loop, or has it look once more before it sleeps; any thread. The loop's own does so anyway.
    /// </summary>
    public void Wake()
    {
        if (poller is null)
        {
            lock (_gate)
            {
                _isCalled = true;
                Monitor.Pulse(_gate);
            }
        }
        else if (Thread.CurrentThread != _loop)
        {
            poller.Wake();
        }
    }

    /// <summary>
    /// Waits for <see cref="Wake"/>, or until <paramref name="timeout"/> has passed. Only the loop may call it.
    /// </summary>
    public void Wait(TimeSpan timeout)
    {
        _loop = Thread.CurrentThread;
        if (poller is not null)
        {
            poller.Wait(timeout);
            return;
        }

        lock (_gate)
        {
            if (!_isCalled)
            {
                Monitor.Wait(_gate, (int)Math.Ceiling(timeout.TotalMilliseconds));
            }

            _isCalled = false;
        }
    }
}
