using System.Net;
using System.Net.Sockets;

namespace KvStore.SystemTests.Kubernetes;

/// <summary>A Redis client that drops its connection after any failure, and opens one for the next command.</summary>
/// <param name="locate">Returns the server for a new connection.</param>
internal sealed class ReconnectingClient(Func<CancellationToken, Task<DnsEndPoint>> locate, string password)
    : IDisposable
{
    private StreamReader? _connection;

    public ReconnectingClient(string host, int port, string password)
        : this(_ => Task.FromResult(new DnsEndPoint(host, port)), password)
    {
    }

    /// <summary>Sends an inline command, and returns the values in its reply. A null value is left out.</summary>
    /// <exception cref="IOException">The reply is an error, or the connection has closed.</exception>
    public async Task<List<string>> ExecuteAsync(string command, CancellationToken cancellationToken)
    {
        try
        {
            if (_connection is null)
            {
                _connection = await ConnectAsync(await locate(cancellationToken), cancellationToken);
                await SendAsync($"AUTH {password}", cancellationToken);
            }

            return await SendAsync(command, cancellationToken);
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    public void Dispose()
    {
        _connection?.Dispose();
        _connection = null;
    }

    private static async Task<StreamReader> ConnectAsync(DnsEndPoint server, CancellationToken cancellationToken)
    {
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        timeout.CancelAfter(Writer.ConnectTimeout);
        var socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        try
        {
            await socket.ConnectAsync(server, timeout.Token);
            return new StreamReader(new NetworkStream(socket, ownsSocket: true));
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    private async Task<List<string>> SendAsync(string command, CancellationToken cancellationToken)
    {
        await _connection!.BaseStream.WriteAsync(Encoding.UTF8.GetBytes($"{command}\r\n"), cancellationToken);
        List<string> values = [];
        for (var remaining = 1; remaining > 0; remaining--)
        {
            switch (await ReadLineAsync())
            {
                case ['-', .. var error]:
                    throw new IOException(error);
                case "$-1" or "*-1":
                    break;
                case ['*', .. var count]:
                    remaining += int.Parse(count, CultureInfo.InvariantCulture);
                    break;
                case var line:
                    values.Add(line[0] == '$' ? await ReadLineAsync() : line[1..]);
                    break;
            }
        }

        return values;

        async Task<string> ReadLineAsync() =>
            await _connection.ReadLineAsync(cancellationToken) ?? throw new IOException("The connection was closed.");
    }
}
