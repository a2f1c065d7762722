using System.ComponentModel;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace KvStore.Node.Transport;

/// <summary>
/// Waits for many sockets at once, and runs whatever waited for them right there, one after another: what they have
/// brought is one batch, and no thread changes in between. One thread waits; any other may wake it and hand it work.
/// (Linux alone: epoll.)
/// </summary>
internal sealed unsafe class Poller
{
    private const int MaxEvents = 256;
    private const int Awake = 0;
    private const int Asleep = 1;
    private const int WakePending = 2; // While it was awake: it may have looked already for what it is called for.

    private readonly int _epoll = ThrowIfError(Linux.CreateEpoll());
    private readonly int _eventFd = ThrowIfError(Linux.CreateEventFd());
    private readonly byte[] _events =
        GC.AllocateUninitializedArray<byte>(MaxEvents * Linux.EpollEventLayout.Bytes, pinned: true);
    private readonly ConcurrentDictionary<long, SocketConnection> _sockets = []; // By their numbers, which come once.
    private readonly ConcurrentQueue<IThreadPoolWorkItem> _work = new();
    private int _state;

    public Poller() =>
        ThrowIfError(
            Linux.EpollControl(_epoll, Linux.EpollAdd, _eventFd, Linux.Readable | Linux.EdgeTriggered, data: 0));

    // Only when neither a thread nor a connection knows it any more: the system gives the files' numbers to others.
    ~Poller()
    {
        _ = Linux.Close(_epoll);
        _ = Linux.Close(_eventFd);
    }

    /// <summary>The one for which this thread waits; null on all other threads.</summary>
    [field: ThreadStatic]
    public static Poller? Current { get; private set; }

    /// <summary>
    /// Waits until a socket is ready, somebody calls, or so much time has passed, and carries out what there is to do.
    /// </summary>
    public void Wait(TimeSpan timeout)
    {
        Current = this;
        var mayWait = Interlocked.CompareExchange(ref _state, Asleep, Awake) == Awake && _work.IsEmpty;
        var milliseconds = !mayWait ? 0
            : timeout == Timeout.InfiniteTimeSpan ? -1
            : (int)Math.Ceiling(Math.Max(0, timeout.TotalMilliseconds));
        var events = (byte*)Unsafe.AsPointer(ref MemoryMarshal.GetArrayDataReference(_events));
        var count = Linux.EpollWait(_epoll, events, MaxEvents, milliseconds);
        Interlocked.Exchange(ref _state, Awake);
        for (var i = 0; i < count; i++)
        {
            var change = events + (i * Linux.EpollEventLayout.Bytes);
            if (_sockets.TryGetValue(*(long*)(change + Linux.EpollEventLayout.DataAt), out var socket))
            {
                socket.OnEvents(*(uint*)change);
            }
        }

        for (var left = _work.Count; left > 0 && _work.TryDequeue(out var work); left--)
        {
            work.Execute();
        }
    }

    /// <summary>Ends the wait, or has the next one end at once; any thread.</summary>
    public void Wake()
    {
        if (Interlocked.Exchange(ref _state, WakePending) == Asleep)
        {
            Linux.SignalEventFd(_eventFd);
        }
    }

    /// <summary>Has the thread do something between two waits; any thread.</summary>
    public void Post(IThreadPoolWorkItem work)
    {
        _work.Enqueue(work);
        if (Current != this)
        {
            Wake();
        }
    }

    /// <summary>Waits for a socket from now on. What it has brought already counts as new.</summary>
    public void Add(SocketConnection socket)
    {
        _sockets[socket.Id] = socket;
        const uint Changes = Linux.Readable | Linux.Writable | Linux.HungUp | Linux.EdgeTriggered;
        ThrowIfError(Linux.EpollControl(_epoll, Linux.EpollAdd, socket.FileDescriptor, Changes, socket.Id));
    }

    /// <summary>Waits for it no longer, though an event may be on its way.</summary>
    public void Remove(SocketConnection socket)
    {
        _ = Linux.EpollControl(_epoll, Linux.EpollDelete, socket.FileDescriptor);
        _sockets.TryRemove(socket.Id, out _);
    }

    private static int ThrowIfError(int result) =>
        result >= 0 ? result : throw new Win32Exception(Marshal.GetLastPInvokeError());
}
