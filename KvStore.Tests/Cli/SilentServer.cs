using System.Net;
using System.Net.Sockets;

namespace KvStore.Tests.Cli;

/// <summary>A TCP server that lets clients connect and never responds, like a hung process.</summary>
internal sealed class SilentServer : IDisposable
{
    private readonly TcpListener _listener = new(IPAddress.Loopback, FreePort.Next());

    public SilentServer()
    {
        _listener.Start();
    }

    /// <summary>The host and port.</summary>
    public string Address => $"{_listener.LocalEndpoint}";

    public Task WaitForConnectionAsync() =>
        Eventually.IsTrueAsync("a client to connect", () => Task.FromResult(_listener.Pending()));

    public void Dispose() => _listener.Dispose();
}
