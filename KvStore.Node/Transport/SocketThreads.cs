namespace KvStore.Node.Transport;

/// <summary>
/// The threads that wait for clients' sockets. A request is read, carried out and answered on one of them, so whatever
/// runs there must not block and must be short: all other clients of the thread wait for it. What takes longer goes on
/// in the thread pool.
/// </summary>
internal sealed class SocketThreads : IDisposable
{
    private const int MaxThreads = 8;
    private const int MaxInlineBytes = 64 << 10; // Decoded in a fraction of a millisecond.

    private readonly Poller[] _pollers;
    private volatile bool _isStopping;
    private int _next;

    /// <param name="isEnabled">Whether there are any; without them the runtime's sockets call the thread pool.</param>
    public SocketThreads(bool isEnabled)
    {
        _pollers =
        [
            .. Enumerable.Range(0, isEnabled ? Math.Clamp(Environment.ProcessorCount / 2, 1, MaxThreads) : 0)
                .Select(_ => new Poller())
        ];
        foreach (var poller in _pollers)
        {
            new Thread(() => Run(poller)) { Name = "sockets", IsBackground = true }.UnsafeStart();
        }
    }

    /// <summary>Whether it takes so long to read so many bytes that it must not be done on one of them.</summary>
    public static bool ExceedsInlineLimit(long bytes) => bytes > MaxInlineBytes;

    /// <summary>The one that waits for the next connection.</summary>
    public Poller NextPoller() => _pollers[(uint)Interlocked.Increment(ref _next) % (uint)_pollers.Length];

    /// <summary>Has one of them do something, such as to answer the clients of one batch.</summary>
    public void Post(IThreadPoolWorkItem work)
    {
        if (_pollers.Length == 0)
        {
            ThreadPool.UnsafeQueueUserWorkItem(work, preferLocal: false);
        }
        else
        {
            NextPoller().Post(work);
        }
    }

    /// <summary>Ends them, without waiting for that: it may be one of them that calls.</summary>
    public void Dispose()
    {
        _isStopping = true;
        Array.ForEach(_pollers, static poller => poller.Wake());
    }

    private void Run(Poller poller)
    {
        while (!_isStopping)
        {
            poller.Wait(Timeout.InfiniteTimeSpan);
        }
    }
}
