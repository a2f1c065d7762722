namespace KvStore.Storage;

/// <summary>Repeats maintenance of a database that can block for long, on a thread of its own.</summary>
internal sealed class PeriodicThread : IDisposable
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(2);

    private readonly ManualResetEventSlim _stopping = new();
    private readonly Thread _thread;

    public PeriodicThread(string name, Action work)
    {
        _thread = new Thread(() => Run(work)) { Name = name, IsBackground = true };
        _thread.UnsafeStart();
    }

    /// <summary>Waits for the work in progress, and ends the thread.</summary>
    public void Dispose()
    {
        if (!_stopping.IsSet)
        {
            _stopping.Set();
            _thread.Join();
            _stopping.Dispose();
        }
    }

    private void Run(Action work)
    {
        while (!_stopping.Wait(Interval))
        {
            try
            {
                work();
            }
            catch (StorageException)
            {
                // RocksDB keeps a background error and fails the next commit with it, which the node then handles.
            }
        }
    }
}
