using System.Runtime.InteropServices;

namespace KvStore.Node.Transport;

/// <summary>
/// The system calls that the transport makes itself; errors are in <see cref="Marshal.GetLastPInvokeError"/>.
/// </summary>
internal static unsafe partial class Linux
{
    /// <summary>Nothing to read, or no room to write: an event will tell.</summary>
    public const int WouldBlock = 11;

    /// <summary>A signal came between.</summary>
    public const int Interrupted = 4;

    /// <summary>There is something to read.</summary>
    public const uint Readable = 0x1;

    /// <summary>There is room to write.</summary>
    public const uint Writable = 0x4;

    /// <summary>The other side sends no more, or the connection has broken.</summary>
    public const uint HungUp = 0x2000 | 0x10 | 0x8;

    /// <summary>Each change is told once, so that a socket is registered once for its life.</summary>
    public const uint EdgeTriggered = 1u << 31;

    public const int EpollAdd = 1;
    public const int EpollDelete = 2;

    private const int CloseOnExec = 0x80000;
    private const int DontWait = 0x40;
    private const int NoSignal = 0x4000;

    /// <summary>How long an event is, and where its data begin: the structure is packed on x86-64 alone.</summary>
    public static readonly (int Bytes, int DataAt) EpollEventLayout =
        RuntimeInformation.ProcessArchitecture == Architecture.X64 ? (12, 4) : (16, 8);

    public static int CreateEpoll() => epoll_create1(CloseOnExec);

    /// <summary>Makes a file whose only use is to wake who waits for it.</summary>
    public static int CreateEventFd() => eventfd(0, CloseOnExec | 0x800);

    /// <param name="data">Comes with each event of the file.</param>
    public static int EpollControl(int epoll, int operation, int fd, uint events = 0, long data = 0)
    {
        var epollEvent = stackalloc byte[EpollEventLayout.Bytes];
        (*(uint*)epollEvent, *(long*)(epollEvent + EpollEventLayout.DataAt)) = (events, data);
        return epoll_ctl(epoll, operation, fd, epollEvent);
    }

    public static int EpollWait(int epoll, byte* events, int max, int milliseconds) =>
        epoll_wait(epoll, events, max, milliseconds);

    public static void SignalEventFd(int eventFd)
    {
        var one = 1L;
        _ = write(eventFd, &one, sizeof(long));
    }

    public static int Receive(int socket, Span<byte> bytes) => (int)recv(socket, bytes, bytes.Length, DontWait);

    public static int Send(int socket, ReadOnlySpan<byte> bytes) =>
        (int)send(socket, bytes, bytes.Length, DontWait | NoSignal);

    [LibraryImport("libc", EntryPoint = "close")]
    public static partial int Close(int file);

    [LibraryImport("libc", SetLastError = true)]
    private static partial int epoll_create1(int flags);

    [LibraryImport("libc", SetLastError = true)]
    private static partial int epoll_ctl(int epoll, int operation, int file, byte* change);

    [LibraryImport("libc", SetLastError = true)]
    private static partial int epoll_wait(int epoll, byte* events, int max, int milliseconds);

    [LibraryImport("libc", SetLastError = true)]
    private static partial int eventfd(uint count, int flags);

    [LibraryImport("libc", SetLastError = true)]
    private static partial nint write(int file, long* bytes, nint length);

    [LibraryImport("libc", SetLastError = true)]
    private static partial nint recv(int socket, Span<byte> bytes, nint length, int flags);

    [LibraryImport("libc", SetLastError = true)]
    private static partial nint send(int socket, ReadOnlySpan<byte> bytes, nint length, int flags);
}
