using System.Net;
using System.Net.Security;
using System.Net.Sockets;

namespace KvStore.Tests.Harness;

/// <summary>Connections to an in-process server that each send some bytes, and never read.</summary>
internal sealed class StalledClients(InProcessHost server) : IAsyncDisposable
{
    private readonly List<(Socket Socket, Stream Stream, Task Sending)> _connections = [];

    /// <summary>Opens HTTP connections. It does not wait until the server has taken their bytes.</summary>
    public Task OpenHttpAsync(int count, string requests) => OpenAsync(server.Address.Port, count, requests);

    /// <summary>Opens Redis connections. It does not wait until the server has taken their bytes.</summary>
    public Task OpenRedisAsync(int count, string requests) => OpenAsync(server.RedisPort, count, requests);

    /// <summary>Resets the connections.</summary>
    public async ValueTask DisposeAsync()
    {
        foreach (var (socket, stream, sending) in _connections)
        {
            socket.Close(timeout: 0);
            await sending.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await stream.DisposeAsync();
        }

        _connections.Clear();
    }

    private async Task OpenAsync(int port, int count, string requests)
    {
        var bytes = Encoding.ASCII.GetBytes(requests);
        for (var i = 0; i < count; i++)
        {
            var socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { ReceiveBufferSize = 4 << 10 };
            await socket.ConnectAsync(IPAddress.Loopback, port);
            Stream stream = new NetworkStream(socket);
            if (server.Tls is { } options)
            {
                var tls = new SslStream(stream);
                await tls.AuthenticateAsClientAsync(options);
                stream = tls;
            }

            _connections.Add((socket, stream, SendAsync(stream)));
        }

        async Task SendAsync(Stream stream) => await stream.WriteAsync(bytes);
    }
}
