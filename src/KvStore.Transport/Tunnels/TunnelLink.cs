using System.Net;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Transport;

/// <summary>The connection beneath a <see cref="Tunnel"/>. The caller disposes that connection.</summary>
/// <param name="abort">Makes the pending read and write complete or fail. Called on any thread.</param>
public sealed class TunnelLink(Stream input, Stream output, Action abort)
{
    private const int MaxUnsentBytes = 512 << 10;

    // A tunnel carries many clients. With the turn of a single one, its backlog would delay all of them by seconds.
    private const int TurnBytes = 256 << 10;

    /// <summary>The poller whose thread reads the connection; null with the runtime's sockets.</summary>
    public Poller? Poller { get; init; }

    internal EndPoint? LocalEndPoint { get; private init; }

    internal EndPoint? RemoteEndPoint { get; private init; }

    /// <summary>Uses a connection that a listener has accepted.</summary>
    /// <remarks>
    /// Such a connection would buffer far more output than a tunnel should, so the link lowers that limit. It leaves
    /// the memory budget, because closing it would disconnect the clients on all of its streams.
    /// </remarks>
    public static TunnelLink FromAccepted(ConnectionContext connection)
    {
        connection.Features.Get<MemoryAccount>()?.Dispose();
        var pipe = connection.Transport;
        connection.SetTurnBytes(TurnBytes);
        (pipe.Output as SocketWriter)?.MaxUnsentBytes = MaxUnsentBytes;
        return new TunnelLink(pipe.Input.AsStream(), pipe.Output.AsStream(), connection.Abort)
        {
            Poller = connection.GetPoller(),
            LocalEndPoint = connection.LocalEndPoint,
            RemoteEndPoint = connection.RemoteEndPoint,
        };
    }

    /// <summary>Uses a connection from <see cref="TcpStreams.ConnectAsync"/>.</summary>
    /// <param name="stream">The TLS stream over the socket, or the socket itself.</param>
    /// <param name="poller">The poller that serves the socket.</param>
    public static TunnelLink FromConnected(Stream socket, Stream stream, Poller? poller)
    {
        (socket as ConnectionStream)?.Connection.SetTurnBytes(TurnBytes);
        return new TunnelLink(stream, stream, () => TcpStreams.Abort(socket)) { Poller = poller };
    }

    internal ValueTask<int> ReceiveAsync(Memory<byte> buffer) => input.ReadAsync(buffer);

    /// <summary>Sends bytes, and waits while the other side does not read.</summary>
    internal ValueTask SendAsync(ReadOnlyMemory<byte> bytes) => output.WriteAsync(bytes);

    /// <summary>Breaks the connection. Thread-safe.</summary>
    public void Abort() => abort();
}
