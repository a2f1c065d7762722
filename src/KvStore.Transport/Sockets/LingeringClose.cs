using System.Net.Sockets;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;

namespace KvStore.Transport;

/// <summary>
/// Delays the close of a connection until its client has received everything. A closed socket answers further input
/// with a reset, which discards the output that the kernel still holds (RFC 9112, section 9.6).
/// Only Linux reports what that is.
/// </summary>
public static class LingeringClose
{
    // The offsets of tcpi_unacked and tcpi_notsent_bytes in Linux's struct tcp_info.
    private const int TcpInfoOption = 11;
    private const int UnacknowledgedOffset = 24;
    private const int UnsentOffset = 144;

    // The checks get rarer, so that many clients which do not read cost little.
    private const int FirstCheckMs = 5;
    private const int MaxCheckMs = 500;

    // How long a client has to read its last replies.
    private static readonly TimeSpan CloseTimeout = TimeSpan.FromMinutes(1);

    /// <summary>
    /// Disposes a Redis client's connection after its output has been sent, and aborts it if that takes a minute.
    /// Nothing else may be using it.
    /// </summary>
    /// <param name="lingers">Whether to wait also until the client's machine has acknowledged the output.</param>
    public static async Task CloseAsync(this ConnectionContext connection, bool lingers)
    {
        var closing = lingers ? DisposeAfterDeliveryAsync(connection) : connection.DisposeAsync().AsTask();
        await closing.WaitAsync(CloseTimeout).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        connection.Abort();
        await closing;
    }

    private static async Task DisposeAfterDeliveryAsync(ConnectionContext connection)
    {
        try
        {
            await connection.Transport.Output.CompleteAsync();
            if (HasUndeliveredOutput(connection))
            {
                await LingerAsync(connection);
            }
        }
        catch (Exception e) when (e.IsConnectionFailure())
        {
            // The connection has failed, so there is nothing to wait for.
        }
        finally
        {
            await connection.DisposeAsync();
        }
    }

    // The input is discarded, because a client may not read until it has sent a whole pipeline. After its end, nothing
    // can cause a reset.
    private static async Task LingerAsync(ConnectionContext connection)
    {
        var input = connection.Transport.Input;
        await using var check = new Timer(_ => input.CancelPendingRead());
        var startedAt = Stopwatch.GetTimestamp();
        for (var hasEnded = false; !hasEnded && HasUndeliveredOutput(connection);)
        {
            var elapsedMs = (int)Stopwatch.GetElapsedTime(startedAt).TotalMilliseconds;
            check.Change(Math.Clamp(elapsedMs / 2, FirstCheckMs, MaxCheckMs), Timeout.Infinite);
            var received = await input.ReadAsync();
            input.AdvanceTo(received.Buffer.End);
            hasEnded = received.IsCompleted;
        }
    }

    private static bool HasUndeliveredOutput(ConnectionContext connection)
    {
        if (connection.Transport.Output is SocketWriter { HasUnsent: true })
        {
            return true;
        }

        if (connection is LayeredConnection layered)
        {
            return layered.IsSending || HasUndeliveredOutput(layered.Inner);
        }

        var socket = (connection as SocketConnection)?.Socket
            ?? connection.Features.Get<IConnectionSocketFeature>()?.Socket;
        Span<byte> info = stackalloc byte[UnsentOffset + sizeof(int)];
        return OperatingSystem.IsLinux()
            && socket?.GetRawSocketOption((int)ProtocolType.Tcp, TcpInfoOption, info) == info.Length
            && (BitConverter.ToInt32(info[UnacknowledgedOffset..]) | BitConverter.ToInt32(info[UnsentOffset..])) != 0;
    }
}
