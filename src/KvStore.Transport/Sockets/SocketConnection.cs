using System.IO.Pipelines;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Transport;

/// <summary>
/// A connection of the epoll transport. Its socket is read on its poller's thread and written on the thread that
/// has output, without an intermediate pipe.
/// </summary>
internal sealed class SocketConnection : DefaultConnectionContext, IDuplexPipe, INonBlockingSocket, IThreadPoolWorkItem
{
    private static long _lastId;

    private readonly Socket _socket;
    private readonly MemoryAccount? _account;
    private readonly SocketReader _input;
    private readonly SocketWriter _output;
    private readonly CancellationTokenSource _closed = new();
    private int _isClosed;
    private volatile Poller _poller;

    /// <summary>Takes ownership of a connected socket and registers it with a poller.</summary>
    /// <param name="socket">
    /// A socket on which no asynchronous operation has run. Otherwise the runtime would keep polling it as well.
    /// </param>
    /// <param name="maxUnsentBytes">The number of unsent bytes above which a send waits.</param>
    /// <param name="budget">Gives the connection an account; null if the other side is not a client.</param>
    public SocketConnection(Socket socket, Poller poller, int maxUnsentBytes, MemoryBudget? budget = null)
    {
        _socket = socket;
        _poller = poller;
        FileDescriptor = (int)socket.Handle;
        socket.NoDelay = true;
        LocalEndPoint = socket.LocalEndPoint;
        RemoteEndPoint = socket.RemoteEndPoint;
        ConnectionClosed = _closed.Token;
        lock (_closed) // The budget may abort the connection at once.
        {
            _account = budget?.Open(this);
            _input = new SocketReader(this, _account);
            _output = new SocketWriter(this, maxUnsentBytes, _account);
        }

        Transport = this;
        Application = this;
        Features.Set(this);
        poller.Add(this);
    }

    public PipeReader Input => _input;

    public PipeWriter Output => _output;

    public Socket Socket => _socket;

    public int FileDescriptor { get; }

    /// <summary>
    /// A unique ID that identifies the connection in epoll events. The <see cref="FileDescriptor"/> cannot serve,
    /// because it can be reused while an event is pending.
    /// </summary>
    public long Id { get; } = Interlocked.Increment(ref _lastId);

    public bool CanContinueInline => Poller.Current is not { } current || current == _poller;

    /// <summary>The poller whose thread reads this connection.</summary>
    public Poller Poller => _poller;

    /// <summary>Moves the connection to another poller, and thus to another thread.</summary>
    public void MoveTo(Poller poller)
    {
        _poller.Remove(this);
        _poller = poller;
        poller.Add(this);
    }

    public void ScheduleRead() => Post(this);

    public void Post(IThreadPoolWorkItem work) => _poller.Post(work);

    public int Receive(Span<byte> buffer) => CountOrError(Linux.Receive(FileDescriptor, buffer));

    public int Send(ReadOnlySpan<byte> bytes) => CountOrError(Linux.Send(FileDescriptor, bytes));

    void IThreadPoolWorkItem.Execute() => _input.TryCompleteRead();

    /// <inheritdoc cref="Poller.SendQueued"/>
    public void SendQueued() => _output.OnWritable();

    /// <summary>Handles an epoll event mask. Called on the poller's thread.</summary>
    public void OnEvents(uint events)
    {
        if ((events & Linux.Writable) != 0)
        {
            _output.OnWritable();
        }

        if ((events & Linux.HungUp) != 0)
        {
            SignalClosed();
        }

        _input.OnReadable((events & Linux.HungUp) != 0);
    }

    /// <summary>
    /// Shuts the socket down, and discards what it has yet to send or receive. Pending reads and sends complete on the
    /// poller's thread.
    /// </summary>
    public override void Abort(ConnectionAbortedException abortReason)
    {
        lock (_closed)
        {
            if (_isClosed == 0)
            {
                _output.Abort();
                Shutdown();

                // The kernel would still hand over megabytes, and its event waits behind those of all other sockets.
                _input.Complete();
                ScheduleRead();
                SignalClosed();
            }
        }
    }

    /// <summary>Closes the connection after all written data has been sent.</summary>
    public override async ValueTask DisposeAsync()
    {
        _input.Complete();
        _output.Complete();
        await _output.Drained;
        lock (_closed)
        {
            if (Interlocked.Exchange(ref _isClosed, 1) == 1)
            {
                return;
            }

            _poller.Remove(this);
            Shutdown();
            _input.Close();
            _output.Abort();
            _account?.Dispose();
            _socket.Dispose(); // From here on, the kernel can reuse the descriptor.
        }

        await base.DisposeAsync();
    }

    private static int CountOrError(int result) => result >= 0 ? result : -Marshal.GetLastPInvokeError();

    private void SignalClosed()
    {
        if (!_closed.IsCancellationRequested)
        {
            ThreadPool.UnsafeQueueUserWorkItem(static closed => closed.Cancel(), _closed, preferLocal: false);
        }
    }

    private void Shutdown()
    {
        try
        {
            _socket.Shutdown(SocketShutdown.Both);
        }
        catch (SocketException)
        {
            // The remote end has already closed the connection.
        }
    }
}
