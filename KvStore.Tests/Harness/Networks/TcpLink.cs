using System.Net;
using System.Net.Sockets;

namespace KvStore.Tests.Harness;

/// <summary>
/// A TCP proxy between two nodes that a test can break and heal. Bytes that a broken link holds back are delivered when
/// it is healed, like delayed packets, even if the sender has given up or exited by then.
/// </summary>
internal sealed class TcpLink : IAsyncDisposable
{
    private readonly Socket _listener = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
    private readonly Func<Uri> _server;
    private readonly AsyncGate _requests = new();
    private readonly AsyncGate _responses = new();
    private readonly CancellationTokenSource _stopping = new();
    private readonly Lock _lock = new();
    private readonly Dictionary<TcpLinkConnection, Task> _connections = [];
    private readonly Task _accepting;
    private bool _isReset;

    /// <summary>Starts listening, with no fault.</summary>
    /// <param name="server">
    /// Returns the server's real address. It is called for each connection, because the address is unknown until the
    /// cluster runs.
    /// </param>
    public TcpLink(Func<Uri> server)
    {
        _server = server;
        _listener.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        _listener.Listen();
        Address = $"http://{_listener.LocalEndPoint}";
        _accepting = AcceptAsync();
    }

    /// <summary>The address that the client connects to.</summary>
    public string Address { get; }

    /// <summary>Injects a fault, replacing any previous one.</summary>
    public void Break(LinkFault fault)
    {
        List<TcpLinkConnection> broken;
        lock (_lock)
        {
            _isReset = fault == LinkFault.Reset;
            Set(_requests, isOpen: fault is LinkFault.HeldResponses or LinkFault.Reset);
            Set(_responses, isOpen: fault is LinkFault.HeldRequests or LinkFault.Reset);
            broken = _isReset ? [.. _connections.Keys] : [];
        }

        broken.ForEach(connection => connection.Reset());
    }

    /// <summary>Removes the fault, and delivers the bytes that were held back.</summary>
    public void Heal()
    {
        lock (_lock)
        {
            _isReset = false;
            _requests.Open();
            _responses.Open();
        }
    }

    /// <inheritdoc />
    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        await _accepting;
        _listener.Dispose();
        Task[] running;
        lock (_lock)
        {
            running = [.. _connections.Values];
        }

        await Task.WhenAll(running);
        _stopping.Dispose();
    }

    private static void Set(AsyncGate gate, bool isOpen)
    {
        if (isOpen)
        {
            gate.Open();
        }
        else
        {
            gate.Close();
        }
    }

    private async Task AcceptAsync()
    {
        try
        {
            while (true)
            {
                StartConnection(
                    new TcpLinkConnection(await _listener.AcceptAsync(_stopping.Token), _requests, _responses));
            }
        }
        catch (OperationCanceledException)
        {
            // The link is being disposed.
        }
    }

    private void StartConnection(TcpLinkConnection connection)
    {
        lock (_lock)
        {
            if (_isReset)
            {
                connection.Reset();
            }
            else
            {
                _connections.Add(connection, Task.Run(() => RunAsync(connection)));
            }
        }
    }

    private async Task RunAsync(TcpLinkConnection connection)
    {
        await connection.RunAsync(_server(), _stopping.Token);
        lock (_lock)
        {
            _connections.Remove(connection);
        }
    }
}
