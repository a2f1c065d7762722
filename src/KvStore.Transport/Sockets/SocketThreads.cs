namespace KvStore.Transport;

/// <summary>
/// The threads that poll client sockets. A request is read, executed and answered on one of them. Code that runs there
/// must be short and must not block, because the thread's other clients wait; slower work moves to the thread pool.
/// </summary>
public sealed class SocketThreads : IDisposable
{
    private const int MaxThreads = 8;
    private const int MaxInlineBytes = 64 << 10; // Parsing this much takes well under a millisecond.

    private readonly Poller[] _pollers;
    private volatile bool _isStopping;
    private int _next;

    /// <summary>Starts one thread per two processors.</summary>
    /// <param name="isEnabled">False to start none, when the runtime's sockets and the thread pool are used.</param>
    public SocketThreads(bool isEnabled)
    {
        var count = isEnabled ? Math.Clamp(Environment.ProcessorCount / 2, 1, MaxThreads) : 0;
        _pollers = [.. Enumerable.Range(0, count).Select(_ => new Poller())];
        foreach (var poller in _pollers)
        {
            new Thread(() => Run(poller)) { Name = "sockets", IsBackground = true }.UnsafeStart();
        }
    }

    /// <summary>The poller of each thread.</summary>
    public IReadOnlyList<Poller> Pollers => _pollers;

    /// <summary>Returns whether an input of this size is too large to parse on a socket thread.</summary>
    public static bool ExceedsInlineLimit(long bytes) => bytes > MaxInlineBytes;

    /// <summary>Returns the next poller in round-robin order, or null if there are no socket threads.</summary>
    public Poller? NextPoller() =>
        _pollers.Length == 0 ? null : _pollers[(uint)Interlocked.Increment(ref _next) % (uint)_pollers.Length];

    /// <summary>Runs work on one of the socket threads, or on the thread pool if there are none.</summary>
    public void Post(IThreadPoolWorkItem work) => Poller.Schedule(NextPoller(), work);

    /// <summary>Signals the threads to exit. It does not join them, because the caller can be one of them.</summary>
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
