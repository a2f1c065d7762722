namespace KvStore.Node.Replication;

/// <summary>
/// Speaks for the replication loop while that waits for the disk, and so can send neither heartbeats nor responses.
/// The peers then do not take the node for dead, and followers can compare the wait with their own disks (Rule 13).
/// </summary>
internal sealed class DiskWaitReporter(Replica replica, LoopSignal signal, RaftTimeouts timeouts, TimeProvider time)
    : IDisposable
{
    private readonly Lock _gate = new();
    private ITimer? _timer; // Null once disposed.
    private (long Number, long SeenAt) _write;

    public void Start()
    {
        // The timer outlives whatever started it, and must not keep that caller's activity current.
        using var detached = ExecutionContext.SuppressFlow();
        lock (_gate)
        {
            _timer = time.CreateTimer(_ => OnTick(), null, timeouts.DiskWaitInterval, timeouts.DiskWaitInterval);
        }
    }

    public void Dispose()
    {
        lock (_gate)
        {
            _timer?.Dispose();
            _timer = null;
        }
    }

    // The loop only numbers its writes, which costs it no reading of the clock. A wait counts from its first sighting.
    private void OnTick()
    {
        lock (_gate)
        {
            var number = _timer is null ? 0 : replica.Store.PendingWriteNumber;
            if (number != _write.Number)
            {
                _write = (number, time.GetTimestamp());
            }
            else if (number != 0)
            {
                signal.Poller?.SendQueued(); // The report would wait behind the entries that the kernel had not taken.
                replica.Policies.Fitness.SendDiskWait(time.GetElapsedTime(_write.SeenAt));
            }
        }
    }
}
