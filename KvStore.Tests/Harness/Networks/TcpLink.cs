using System.Net;
using System.Net.Sockets;

namespace KvStore.Tests.Harness;

/// <summary>
/// A TCP relay that a test can break and heal. Bytes that a broken link holds back are delivered when it is healed,
/// like delayed packets, even if the sender has given up or exited by then.
/// </summary>
internal sealed class TcpLink : IAsyncDisposable
{
    private readonly Socket _listener = new(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
    private readonly Uri _server;
    private readonly Func<string, string>? _rewriteResponses;
    private readonly AsyncGate _requests = new();
    private readonly AsyncGate _responses = new();
    private readonly CancellationTokenSource _stopping = new();
    private readonly Lock _lock = new();
    private readonly Dictionary<TcpLinkConnection, Task> _connections = [];
    private readonly Task _accepting;
    private bool _isReset;

    /// <summary>Starts listening, with no fault.</summary>
    /// <param name="server">The server's real address.</param>
    /// <param name="rewriteResponses">Edits each chunk of bytes from the server, as Latin-1 text.</param>
    public TcpLink(Uri server, Func<string, string>? rewriteResponses = null)
    {
        _server = server;
        _rewriteResponses = rewriteResponses;
        _listener.Bind(new IPEndPoint(IPAddress.Loopback, 0));
        _listener.Listen();
        Address = new Uri($"{server.Scheme}://{_listener.LocalEndPoint}");
        _accepting = AcceptAsync();
    }

    /// <summary>The address that the client connects to.</summary>
    public Uri Address { get; }

    /// <summary>The address without a trailing slash, as it appears in <c>NODES</c>.</summary>
    public string Url => Address.GetLeftPart(UriPartial.Authority);

    /// <summary>Injects a fault, replacing any previous one.</summary>
    public void Break(LinkFault fault)
    {
        List<TcpLinkConnection> broken;
        lock (_lock)
        {
            _isReset = fault == LinkFault.Reset;
            broken = _isReset ? [.. _connections.Keys] : [];
        }

        // This comes first, so that a reset loses the bytes that were held back.
        broken.ForEach(connection => connection.Reset());
        lock (_lock)
        {
            Set(_requests, isOpen: fault is LinkFault.HeldResponses or LinkFault.Reset);
            Set(_responses, isOpen: fault is LinkFault.HeldRequests or LinkFault.Reset);
        }
    }

    /// <summary>Holds back all bytes of the existing connections, like a middlebox that has lost them.</summary>
    /// <param name="exceptFirstByte">Spares the connections on which the client began with it.</param>
    /// <returns>A function that lets those connections work again, and completes when they have closed.</returns>
    public Func<Task> StallConnections(char exceptFirstByte = char.MaxValue)
    {
        lock (_lock)
        {
            var stalled = _connections.Where(each => each.Key.FirstByte != exceptFirstByte).ToList();
            stalled.ForEach(each => each.Key.Flow.Close());
            return () =>
            {
                stalled.ForEach(each => each.Key.Flow.Open());
                return Task.WhenAll(stalled.Select(each => each.Value));
            };
        }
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

    /// <summary>Closes all connections and refuses new ones, as a killed server does.</summary>
    public async ValueTask DisposeAsync()
    {
        if (_stopping.IsCancellationRequested)
        {
            return;
        }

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
                var client = await _listener.AcceptAsync(_stopping.Token);
                StartConnection(new TcpLinkConnection(client, _requests, _responses, _rewriteResponses));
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
        await connection.RunAsync(_server, _stopping.Token);
        lock (_lock)
        {
            _connections.Remove(connection);
        }
    }
}
