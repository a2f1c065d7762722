using System.Net.Sockets;

namespace KvStore.Tests.Harness;

/// <summary>
/// One connection through a <see cref="TcpLink"/>. A closed gate holds back end-of-stream and resets as well as bytes.
/// </summary>
internal sealed class TcpLinkConnection(
    Socket client, AsyncGate requests, AsyncGate responses, Func<string, string>? rewriteResponses) : IDisposable
{
    private const int BufferBytes = 64 << 10;

    private readonly Socket _server = new(SocketType.Stream, ProtocolType.Tcp);

    /// <summary>Holds back both directions of this connection alone.</summary>
    public AsyncGate Flow { get; } = new();

    /// <summary>The first byte that the client has sent; null before that.</summary>
    public char? FirstByte { get; private set; }

    /// <summary>Connects to the server and forwards bytes until both sides have closed.</summary>
    public async Task RunAsync(Uri server, CancellationToken cancellationToken)
    {
        try
        {
            client.NoDelay = true;
            _server.NoDelay = true;
            if (await TryConnectAsync(server, cancellationToken))
            {
                await Task.WhenAll(
                    ForwardAsync(client, _server, requests, rewrite: null, cancellationToken),
                    ForwardAsync(_server, client, responses, rewriteResponses, cancellationToken));
            }
            else
            {
                Reset();
            }
        }
        catch (Exception e) when (e is OperationCanceledException or ObjectDisposedException or SocketException)
        {
            // The link is being disposed, or this connection was reset.
        }
        finally
        {
            Dispose();
        }
    }

    /// <summary>Resets the connection on both sides.</summary>
    public void Reset()
    {
        Reset(client);
        Reset(_server);
    }

    /// <inheritdoc />
    public void Dispose()
    {
        client.Dispose();
        _server.Dispose();
    }

    private async Task<bool> TryConnectAsync(Uri server, CancellationToken cancellationToken)
    {
        try
        {
            await _server.ConnectAsync(server.Host, server.Port, cancellationToken);
            return true;
        }
        catch (SocketException)
        {
            await responses.WaitAsync(cancellationToken);
            return false;
        }
    }

    private async Task ForwardAsync(
        Socket source,
        Socket destination,
        AsyncGate gate,
        Func<string, string>? rewrite,
        CancellationToken cancellationToken)
    {
        var buffer = new byte[BufferBytes];
        while (true)
        {
            var count = await TryReceiveAsync(source, buffer, cancellationToken);
            await gate.WaitAsync(cancellationToken);
            await Flow.WaitAsync(cancellationToken);
            if (count is null)
            {
                Reset(destination);
                return;
            }

            if (count == 0)
            {
                destination.Shutdown(SocketShutdown.Send);
                return;
            }

            FirstByte ??= source == client ? (char)buffer[0] : null;
            var bytes = rewrite is null
                ? buffer.AsMemory(0, count.Value)
                : Encoding.Latin1.GetBytes(rewrite(Encoding.Latin1.GetString(buffer, 0, count.Value)));
            if (!await TrySendAsync(destination, bytes, cancellationToken))
            {
                // The opposite direction also detects the failure, and reports it when its gate allows.
                return;
            }
        }
    }

    // Returns null if the connection was reset.
    private static async Task<int?> TryReceiveAsync(
        Socket source, Memory<byte> buffer, CancellationToken cancellationToken)
    {
        try
        {
            return await source.ReceiveAsync(buffer, cancellationToken);
        }
        catch (SocketException)
        {
            return null;
        }
    }

    private static async Task<bool> TrySendAsync(
        Socket destination, ReadOnlyMemory<byte> bytes, CancellationToken cancellationToken)
    {
        try
        {
            while (!bytes.IsEmpty)
            {
                bytes = bytes[await destination.SendAsync(bytes, cancellationToken)..];
            }

            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }

    private static void Reset(Socket socket)
    {
        try
        {
            socket.LingerState = new LingerOption(true, 0);
        }
        catch (Exception e) when (e is ObjectDisposedException or SocketException)
        {
            // The socket is already closed.
        }

        socket.Dispose();
    }
}
