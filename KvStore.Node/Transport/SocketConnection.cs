using System.IO.Pipelines;
using System.Net.Sockets;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Node.Transport;

/// <summary>A connection whose socket is read and written by the thread that has something to do with it.</summary>
internal sealed class SocketConnection : DefaultConnectionContext, IDuplexPipe, IThreadPoolWorkItem
{
    private static long _lastId;

    private readonly Socket _socket;
    private readonly SocketReader _input;
    private readonly SocketWriter _output;
    private readonly CancellationTokenSource _closed = new();
    private int _isClosed;
    private volatile Poller _poller;

    /// <summary>
    /// Takes a connected socket, on which the runtime has waited for nothing: it would go on looking at it.
    /// </summary>
    /// <param name="poller">Waits for it, and runs what has waited for it.</param>
    /// <param name="maxUnsentBytes">What may wait to be sent before a flush waits for the other side to read.</param>
    public SocketConnection(Socket socket, Poller poller, int maxUnsentBytes)
    {
        _socket = socket;
        _poller = poller;
        FileDescriptor = (int)socket.Handle;
        socket.NoDelay = true;
        // Who is silent for days may be gone.
        socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive, true);
        LocalEndPoint = socket.LocalEndPoint;
        RemoteEndPoint = socket.RemoteEndPoint;
        ConnectionClosed = _closed.Token;
        _input = new SocketReader(this);
        _output = new SocketWriter(this, maxUnsentBytes);
        Transport = this;
        Application = this;
        Features.Set(this);
        poller.Add(this);
    }

    public PipeReader Input => _input;

    public PipeWriter Output => _output;

    /// <summary>The socket, as the system knows it.</summary>
    public int FileDescriptor { get; }

    /// <summary>
    /// Names it for ever. Another may get the same <see cref="FileDescriptor"/> while an event of this one is on its
    /// way.
    /// </summary>
    public long Id { get; } = Interlocked.Increment(ref _lastId);

    /// <summary>
    /// Whether this thread may go on with what has come: it is the connection's own, or one that waits for no other
    /// sockets. Else it has only sent something, and its own sockets wait.
    /// </summary>
    public bool CanContinueInline => Poller.Current is not { } here || here == _poller;

    /// <summary>Has another thread wait for it from now on.</summary>
    public void MoveTo(Poller poller)
    {
        _poller.Remove(this);
        _poller = poller;
        poller.Add(this);
    }

    /// <summary>Has the connection's thread look whether there is something to read.</summary>
    public void ScheduleRead() => _poller.Post(this);

    void IThreadPoolWorkItem.Execute() => _input.TryCompleteRead();

    /// <summary>Something has changed: on the connection's own thread.</summary>
    public void OnEvents(uint events)
    {
        if ((events & Linux.Writable) != 0)
        {
            _output.OnWritable();
        }

        if ((events & Linux.HungUp) != 0 && !_closed.IsCancellationRequested)
        {
            ThreadPool.UnsafeQueueUserWorkItem(static closed => closed.Cancel(), _closed, preferLocal: false);
        }

        _input.OnReadable((events & Linux.HungUp) != 0);
    }

    /// <summary>Ends it at once. Whoever waits for it hears of that on its own thread.</summary>
    public override void Abort(ConnectionAbortedException abortReason)
    {
        lock (_closed)
        {
            if (_isClosed == 0)
            {
                _output.Abort();
                Shutdown();
            }
        }
    }

    /// <summary>Ends it once everything is sent.</summary>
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
            _socket.Dispose(); // From here on the system may give the file's number to another.
        }

        await base.DisposeAsync();
    }

    private void Shutdown()
    {
        try
        {
            _socket.Shutdown(SocketShutdown.Both);
        }
        catch (SocketException)
        {
            // The other side has ended it.
        }
    }
}
