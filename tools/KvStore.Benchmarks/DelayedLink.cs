using System.Buffers;
using System.Net;
using System.Net.Sockets;
using System.Threading.Channels;
using KvStore.Analysis.Common;

namespace KvStore.Benchmarks;

/// <summary>
/// A TCP relay that delays all bytes by half a round trip in each direction. It has no limit on bandwidth, and unlike a
/// real link, none that follows from the kernel's socket buffers.
/// </summary>
internal sealed class DelayedLink : IDisposable
{
    private const int BufferBytes = 256 << 10;

    private readonly TcpListener _listener;
    private readonly IPEndPoint _target;
    private readonly TimeSpan _delay;
    private readonly HashSet<Socket> _sockets = [];
    private readonly Task _accepting;
    private long _byteCount;
    private volatile bool _isClosed;

    public DelayedLink(IPEndPoint target, TimeSpan roundTrip)
    {
        _target = target;
        _delay = roundTrip / 2;
        _listener = new TcpListener(EndPoint);
        _listener.Start();
        _accepting = AcceptAsync();
    }

    /// <summary>The address that leads to the target.</summary>
    public IPEndPoint EndPoint { get; } = LocalCluster.AllocateEndPoints(1)[0];

    /// <summary>The bytes that both ends have sent, including those that a cut has lost.</summary>
    public long ByteCount => Volatile.Read(ref _byteCount);

    /// <summary>Closes all connections, and loses what is on its way.</summary>
    public void Cut()
    {
        lock (_sockets)
        {
            foreach (var socket in _sockets.ToList())
            {
                socket.Dispose();
            }

            _sockets.Clear();
        }
    }

    /// <summary>Cuts the link, and turns new connections away until <see cref="Reopen"/>.</summary>
    public void Close()
    {
        _isClosed = true;
        Cut();
    }

    public void Reopen() => _isClosed = false;

    public void Dispose()
    {
        _listener.Dispose();
        Cut();
        _accepting.Wait();
    }

    private static bool IsClosed(Exception e) =>
        e is SocketException or ObjectDisposedException or InvalidOperationException;

    private async Task AcceptAsync()
    {
        try
        {
            while (true)
            {
                _ = RelayAsync(await _listener.AcceptSocketAsync()); // Cut ends it, and it reports nothing.
            }
        }
        catch (Exception e) when (IsClosed(e))
        {
            // The link has been disposed.
        }
    }

    private async Task RelayAsync(Socket accepted)
    {
        using var client = accepted;
        using var server = new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        client.NoDelay = true;
        lock (_sockets)
        {
            if (_isClosed)
            {
                return;
            }

            _sockets.UnionWith([client, server]);
        }

        try
        {
            await server.ConnectAsync(_target);
            await await Task.WhenAny(ForwardAsync(client, server), ForwardAsync(server, client));
        }
        catch (Exception e) when (IsClosed(e))
        {
            // Closing both sockets passes the failure on.
        }
    }

    private async Task ForwardAsync(Socket from, Socket to)
    {
        var inFlight = Channel.CreateUnbounded<(byte[] Buffer, int Length, long SentAt)>();
        var receiving = ReceiveAsync(from, inFlight.Writer);
        await foreach (var (buffer, length, sentAt) in inFlight.Reader.ReadAllAsync())
        {
            if (_delay - Stopwatch.GetElapsedTime(sentAt) is var wait && wait > TimeSpan.Zero)
            {
                await Task.Delay(wait);
            }

            await to.SendAsync(buffer.AsMemory(0, length));
            ArrayPool<byte>.Shared.Return(buffer);
        }

        await receiving;
    }

    private async Task ReceiveAsync(Socket from, ChannelWriter<(byte[], int, long)> inFlight)
    {
        try
        {
            var buffer = new byte[BufferBytes];
            while (await from.ReceiveAsync(buffer) is > 0 and var length)
            {
                var copy = ArrayPool<byte>.Shared.Rent(length);
                buffer.AsSpan(0, length).CopyTo(copy);
                Interlocked.Add(ref _byteCount, length);
                inFlight.TryWrite((copy, length, Stopwatch.GetTimestamp()));
            }
        }
        catch (Exception e) when (IsClosed(e))
        {
            // What has been received is still delivered, unless the other socket is closed too.
        }
        finally
        {
            inFlight.Complete();
        }
    }
}
