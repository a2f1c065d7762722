using System.Runtime.InteropServices;

namespace KvStore.Transport;

/// <summary>
/// The Linux system calls and constants that the epoll transport uses. A call that fails returns -1 and leaves
/// <c>errno</c> in <see cref="Marshal.GetLastPInvokeError"/>.
/// </summary>
internal static unsafe partial class Linux
{
    /// <summary><c>EAGAIN</c>: the call would block. An epoll event follows when the socket is ready.</summary>
    public const int WouldBlock = 11;

    /// <summary><c>EPIPE</c>: the connection is closed.</summary>
    public const int BrokenPipe = 32;

    /// <summary><c>EINTR</c>: a signal interrupted the call.</summary>
    public const int Interrupted = 4;

    /// <summary><c>EPOLLIN</c>.</summary>
    public const uint Readable = 0x1;

    /// <summary><c>EPOLLOUT</c>.</summary>
    public const uint Writable = 0x4;

    /// <summary><c>EPOLLRDHUP | EPOLLHUP | EPOLLERR</c>: the remote end closed, or the socket failed.</summary>
    public const uint HungUp = 0x2000 | 0x10 | 0x8;

    /// <summary><c>EPOLLET</c>: each change is reported once, so a socket is registered only once.</summary>
    public const uint EdgeTriggered = 1u << 31;

    public const int EpollAdd = 1; // EPOLL_CTL_ADD
    public const int EpollDelete = 2; // EPOLL_CTL_DEL

    private const int CloseOnExec = 0x80000; // O_CLOEXEC
    private const int NonBlocking = 0x800; // O_NONBLOCK
    private const int DontWait = 0x40; // MSG_DONTWAIT
    private const int NoSignal = 0x4000; // MSG_NOSIGNAL

    /// <summary>The layout of <c>struct epoll_event</c>, which is packed only on x86-64.</summary>
    public static readonly (int Bytes, int DataOffset) EpollEventLayout =
        RuntimeInformation.ProcessArchitecture == Architecture.X64 ? (12, 4) : (16, 8);

    public static int CreateEpoll() => epoll_create1(CloseOnExec);

    /// <summary>Creates an eventfd, with which other threads can interrupt <see cref="EpollWait"/>.</summary>
    public static int CreateEventFd() => eventfd(0, CloseOnExec | NonBlocking);

    /// <summary>Adds a file descriptor to an epoll instance, or removes it.</summary>
    /// <param name="data">The value that each event of the descriptor carries.</param>
    public static int EpollControl(int epoll, int operation, int fd, uint events = 0, long data = 0)
    {
        var epollEvent = stackalloc byte[EpollEventLayout.Bytes];
        *(uint*)epollEvent = events;
        *(long*)(epollEvent + EpollEventLayout.DataOffset) = data;
        return epoll_ctl(epoll, operation, fd, epollEvent);
    }

    public static void SignalEventFd(int eventFd)
    {
        var one = 1L;
        _ = write(eventFd, &one, sizeof(long));
    }

    public static int Receive(int socket, Span<byte> bytes) => (int)recv(socket, bytes, bytes.Length, DontWait);

    public static int Send(int socket, ReadOnlySpan<byte> bytes) =>
        (int)send(socket, bytes, bytes.Length, DontWait | NoSignal);

    [LibraryImport("libc", EntryPoint = "close")]
    public static partial int Close(int fd);

    [LibraryImport("libc", SetLastError = true)]
    private static partial int epoll_create1(int flags);

    [LibraryImport("libc", SetLastError = true)]
    private static partial int epoll_ctl(int epoll, int operation, int fd, byte* epollEvent);

    [LibraryImport("libc", EntryPoint = "epoll_wait", SetLastError = true)]
    public static partial int EpollWait(int epoll, byte* events, int maxEvents, int timeoutMs);

    [LibraryImport("libc", SetLastError = true)]
    private static partial int eventfd(uint count, int flags);

    [LibraryImport("libc", SetLastError = true)]
    private static partial nint write(int fd, long* bytes, nint length);

    [LibraryImport("libc", SetLastError = true)]
    private static partial nint recv(int socket, Span<byte> bytes, nint length, int flags);

    [LibraryImport("libc", SetLastError = true)]
    private static partial nint send(int socket, ReadOnlySpan<byte> bytes, nint length, int flags);
}
