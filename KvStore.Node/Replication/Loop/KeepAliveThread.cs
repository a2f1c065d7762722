namespace KvStore.Node.Replication;

/// <summary>
/// Speaks for the replication loop while that is busy or waits for the disk, and so can send neither heartbeats nor
/// responses. The peers then do not take the node for dead, and can compare a wait with their own disks (Rule 13).
/// </summary>
/// <remarks>A timer would run on the thread pool, which can be an election timeout late on a busy node.</remarks>
/// <param name="sendKeepAlives">Sends a few bytes to the peers that miss a heartbeat.</param>
internal sealed class KeepAliveThread(Replica replica, LoopSignal signal, Action sendKeepAlives, TimeProvider time)
    : IDisposable
{
    private readonly ManualResetEventSlim _stopping = new(initialState: false, spinCount: 0);
    private Thread? _thread;
    private (long Number, long SeenAt) _write;

    public void Start()
    {
        _thread = new Thread(Run) { Name = "keep-alive", IsBackground = true };
        _thread.UnsafeStart(); // It must not keep the caller's activity current.
    }

    public void Dispose()
    {
        _stopping.Set();
        _thread?.Join();
        _stopping.Dispose();
    }

    private void Run()
    {
        while (!_stopping.Wait(RaftTimeouts.Heartbeat))
        {
            Report();
        }
    }

    // The loop only numbers its writes, which costs it no reading of the clock. A wait counts from its first sighting.
    private void Report()
    {
        signal.Poller?.SendQueued(); // The report would wait behind the entries that the kernel had not taken.
        var number = replica.Store.PendingWriteNumber;
        if (number != 0 && number == _write.Number)
        {
            replica.Policies.Fitness.SendDiskWait(time.GetElapsedTime(_write.SeenAt));
            return;
        }

        _write = (number, time.GetTimestamp());
        if (replica.Status.IsLeader)
        {
            sendKeepAlives();
        }
    }
}
