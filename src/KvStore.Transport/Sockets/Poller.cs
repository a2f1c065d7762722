using System.ComponentModel;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace KvStore.Transport;

/// <summary>
/// An epoll event loop. One thread calls <see cref="Wait"/>, which runs the continuations of all ready sockets on that
/// thread, one after another. Any other thread can wake it or post work to it. Linux only.
/// </summary>
public sealed unsafe class Poller
{
    private const int MaxEvents = 256;

    // The values of _state.
    private const int Awake = 0;
    private const int Asleep = 1;
    private const int WakePending = 2; // Wake was called, so the next Wait must not sleep.

    private readonly int _epoll = ThrowIfError(Linux.CreateEpoll());
    private readonly int _eventFd = ThrowIfError(Linux.CreateEventFd());
    private readonly byte[] _events =
        GC.AllocateUninitializedArray<byte>(MaxEvents * Linux.EpollEventLayout.Bytes, pinned: true);
    private readonly ConcurrentDictionary<long, SocketConnection> _socketsById = [];
    private readonly ConcurrentQueue<IThreadPoolWorkItem> _work = new();
    private int _state;

    /// <summary>Creates an epoll instance without sockets.</summary>
    public Poller()
    {
        const uint Events = Linux.Readable | Linux.EdgeTriggered;
        ThrowIfError(Linux.EpollControl(_epoll, Linux.EpollAdd, _eventFd, Events, data: 0)); // No socket has ID 0.
    }

    /// <summary>
    /// Closes the descriptors. The kernel reuses their numbers, so they must stay open for as long as any thread or
    /// connection references this poller, which is why there is no <c>Dispose</c>.
    /// </summary>
    ~Poller()
    {
        _ = Linux.Close(_epoll);
        _ = Linux.Close(_eventFd);
    }

    /// <summary>The poller that the calling thread runs; null if it runs none.</summary>
    [field: ThreadStatic]
    public static Poller? Current { get; private set; }

    /// <summary>Queues work for the thread of a poller or, without one, for the thread pool. Thread-safe.</summary>
    public static void Schedule(Poller? poller, IThreadPoolWorkItem work)
    {
        if (poller is null)
        {
            ThreadPool.UnsafeQueueUserWorkItem(work, preferLocal: false);
        }
        else
        {
            poller.Post(work);
        }
    }

    /// <summary>
    /// Waits until a socket is ready, the poller is woken or the timeout elapses. Then handles the socket events and
    /// runs the posted work.
    /// </summary>
    public void Wait(TimeSpan timeout)
    {
        Current = this;
        var canSleep = Interlocked.CompareExchange(ref _state, Asleep, Awake) == Awake && _work.IsEmpty;
        var events = (byte*)Unsafe.AsPointer(ref MemoryMarshal.GetArrayDataReference(_events));
        var count = Linux.EpollWait(_epoll, events, MaxEvents, canSleep ? ToMilliseconds(timeout) : 0);
        Interlocked.Exchange(ref _state, Awake);
        for (var i = 0; i < count; i++)
        {
            var epollEvent = events + (i * Linux.EpollEventLayout.Bytes);
            var socketId = *(long*)(epollEvent + Linux.EpollEventLayout.DataOffset);
            if (_socketsById.TryGetValue(socketId, out var socket))
            {
                socket.OnEvents(*(uint*)epollEvent);
            }
        }

        // Work that is posted meanwhile waits for the next call, so that it cannot starve the sockets.
        for (var remaining = _work.Count; remaining > 0 && _work.TryDequeue(out var work); remaining--)
        {
            work.Execute();
        }
    }

    /// <summary>Interrupts the current wait, or makes the next one return immediately. Thread-safe.</summary>
    public void Wake()
    {
        if (Interlocked.Exchange(ref _state, WakePending) == Asleep)
        {
            Linux.SignalEventFd(_eventFd);
        }
    }

    /// <summary>Queues work to run on the poller's thread. Thread-safe.</summary>
    public void Post(IThreadPoolWorkItem work)
    {
        _work.Enqueue(work);
        if (Current != this)
        {
            Wake();
        }
    }

    /// <summary>
    /// Sends as much of the sockets' queued data as the kernel accepts, in place of a poller's thread that is blocked.
    /// Flushes that this completes continue on the calling thread. Thread-safe.
    /// </summary>
    public void SendQueued()
    {
        foreach (var (_, socket) in _socketsById)
        {
            socket.SendQueued();
        }
    }

    /// <summary>Registers a socket. Data that it has already received raises an event.</summary>
    internal void Add(SocketConnection socket)
    {
        const uint Events = Linux.Readable | Linux.Writable | Linux.HungUp | Linux.EdgeTriggered;
        _socketsById[socket.Id] = socket;
        ThrowIfError(Linux.EpollControl(_epoll, Linux.EpollAdd, socket.FileDescriptor, Events, socket.Id));
    }

    /// <summary>Unregisters a socket. An event that is already being dispatched can still reach it.</summary>
    internal void Remove(SocketConnection socket)
    {
        _ = Linux.EpollControl(_epoll, Linux.EpollDelete, socket.FileDescriptor);
        _socketsById.TryRemove(socket.Id, out _);
    }

    private static int ToMilliseconds(TimeSpan timeout) =>
        timeout == Timeout.InfiniteTimeSpan ? -1 : (int)Math.Ceiling(Math.Max(0, timeout.TotalMilliseconds));

    private static int ThrowIfError(int result) =>
        result >= 0 ? result : throw new Win32Exception(Marshal.GetLastPInvokeError());
}
