using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using System.Threading.Channels;
using KvStore.Transport;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.Logging.Abstractions;

namespace KvStore.Tests.Transport;

/// <summary>Tests the accepting side of a tunnel against an opening side, or against raw frames.</summary>
public sealed class TunnelTests : IAsyncLifetime
{
    private const int MaxUnsentBytes = 10_000;
    private const int Window = TunnelStream.WindowBytes;

    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    private readonly SocketThreads _threads = new(isEnabled: OperatingSystem.IsLinux());
    private readonly Socket _client = new(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
    private readonly Channel<TunnelStream> _accepted = Channel.CreateUnbounded<TunnelStream>();
    private readonly SocketConnectionContextFactory _runtimeSockets = new(new(), NullLogger.Instance);
    private ConnectionContext _connection = null!;
    private Task _accepting = null!;
    private Task _opening = Task.CompletedTask;
    private Tunnel? _opener;
    private bool _rejectsStreams;

    public async ValueTask InitializeAsync()
    {
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        await _client.ConnectAsync(listener.LocalEndpoint);
        var socket = await listener.AcceptSocketAsync();
        _connection = _threads.NextPoller() is { } poller
            ? new SocketConnection(socket, poller, int.MaxValue)
            : _runtimeSockets.Create(socket);
        _accepting = new Tunnel(TunnelLink.FromAccepted(_connection), MaxUnsentBytes, OnOpened).RunAsync();
    }

    public async ValueTask DisposeAsync()
    {
        _connection.Abort();
        await Task.WhenAny(Task.WhenAll(_accepting, _opening)).WaitAsync(Deadline);
        await _connection.DisposeAsync();
        _client.Dispose();
        _threads.Dispose();
        _runtimeSockets.Dispose();
    }

    // A client that blocks keeps the buffer of its request.
    [Fact]
    public async Task A_short_message_is_received_into_a_small_buffer()
    {
        var (near, far) = await OpenAsync();

        var canceled = TestContext.Current.CancellationToken;
        await near.Output.WriteAsync(new byte[40], canceled);
        var received = await far.Input.ReadAsync(canceled).AsTask().WaitAsync(Deadline, canceled);

        Assert.True(MemoryMarshal.TryGetArray(received.Buffer.First, out var segment));
        Assert.InRange(segment.Array!.Length, 40, 1 << 10);
    }

    [Fact]
    public async Task Concurrent_large_transfers_arrive_intact_in_both_directions()
    {
        List<Task> transfers = [];
        for (var seed = 0; seed < 8; seed++)
        {
            var (near, far) = await OpenAsync();
            transfers.Add(TransferAsync(near, far, seed));
            transfers.Add(TransferAsync(far, near, seed + 100));
        }

        await Task.WhenAll(transfers).WaitAsync(Deadline, TestRun.Token);

        static async Task TransferAsync(TunnelStream from, TunnelStream to, int seed)
        {
            var sent = new byte[4 * Window];
            Random.Shared.NextBytes(sent);
            var receiving = ReadToEndAsync(to);
            var chunkBytes = new Random(seed).Next(1_000, 2 * Window);
            for (var start = 0; start < sent.Length; start += chunkBytes)
            {
                await from.Output.WriteAsync(sent.AsMemory(start, Math.Min(chunkBytes, sent.Length - start)));
            }

            await from.ShutdownSendAsync();
            var received = await receiving;
            Assert.True(sent.AsSpan().SequenceEqual(received));
        }
    }

    [Fact]
    public async Task A_stream_that_is_not_read_holds_one_window_and_stalls_no_other()
    {
        var (stalled, stalledFar) = await OpenAsync();
        var flush = stalled.Output.WriteAsync(new byte[10 * Window], TestRun.Token).AsTask();
        var (near, far) = await OpenAsync();

        await near.Output.WriteAsync(new byte[1], TestRun.Token);
        await near.DisposeAsync();

        Assert.Single(await ReadToEndAsync(far));
        Assert.Equal(Window, stalled.SentBytes);
        Assert.False(flush.IsCompleted);
        var reading = ReadToEndAsync(stalledFar);
        await flush.WaitAsync(Deadline, TestRun.Token);
        await stalled.DisposeAsync();
        Assert.Equal(10 * Window, (await reading).Length);
    }

    [Fact]
    public async Task A_half_closed_stream_is_noticed_without_reading_and_can_still_be_answered()
    {
        var (near, far) = await OpenAsync();

        await near.ShutdownSendAsync();

        await Assert.ThrowsAsync<TaskCanceledException>(() => Task.Delay(Deadline, far.ConnectionClosed));
        await far.Output.WriteAsync(new byte[1], TestRun.Token);
        await far.DisposeAsync();
        Assert.Single(await ReadToEndAsync(near));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task An_abort_or_a_broken_tunnel_ends_the_reads_and_flushes_of_both_sides(bool breaksTunnel)
    {
        var (near, far) = await OpenAsync();
        var nearFlush = near.Output.WriteAsync(new byte[2 * Window], TestRun.Token).AsTask();
        var farFlush = far.Output.WriteAsync(new byte[2 * Window], TestRun.Token).AsTask();

        (breaksTunnel ? _connection.Abort : (Action)far.Abort)();

        Assert.True((await nearFlush.WaitAsync(Deadline, TestRun.Token)).IsCompleted);
        Assert.True((await farFlush.WaitAsync(Deadline, TestRun.Token)).IsCompleted);
        Assert.InRange((await ReadToEndAsync(near)).Length, 0, Window);
        Assert.InRange((await ReadToEndAsync(far)).Length, 0, Window);
        Assert.Equal(!breaksTunnel, _opener!.IsOpen);
    }

    [Fact]
    public async Task A_draining_tunnel_closes_with_its_last_stream()
    {
        var (near, far) = await OpenAsync();

        _opener!.Drain();

        Assert.Throws<IOException>(() => _opener.Open());
        await far.Output.WriteAsync(new byte[1], TestRun.Token);
        await far.DisposeAsync();
        Assert.Single(await ReadToEndAsync(near));
        await Task.WhenAll(_opening, _accepting).WaitAsync(Deadline, TestRun.Token);
    }

    [Theory]
    [InlineData(0, 0)]
    [InlineData((byte)TunnelFrame.Open, 0)]
    [InlineData((byte)TunnelFrame.Data, -1)]
    [InlineData((byte)TunnelFrame.Data, Window + 1)]
    [InlineData((byte)TunnelFrame.Credit, -1)]
    [InlineData((byte)TunnelFrame.Credit, 1)]
    public async Task A_malformed_frame_closes_the_tunnel_and_its_streams(byte kind, int count)
    {
        await SendAsync([.. Frame(TunnelFrame.Open), .. Frame((TunnelFrame)kind, count)]);

        await Assert.ThrowsAsync<InvalidDataException>(() => _accepting.WaitAsync(Deadline, TestRun.Token));
        Assert.Empty(await ReadToEndAsync(await _accepted.Reader.ReadAsync(TestRun.Token)));
    }

    [Fact]
    public async Task A_short_message_does_not_wait_behind_long_ones()
    {
        // This tunnel does not run, so its first batch is never sent.
        var tunnel = new Tunnel(new TunnelLink(Stream.Null, Stream.Null, abort: () => { }), int.MaxValue);
        var upload = tunnel.Open();
        var request = tunnel.Open();

        await upload.Output.WriteAsync(new byte[Window], TestRun.Token);
        for (var i = 0; i < 10; i++)
        {
            // The first piece of another upload.
            await tunnel.Open().Output.WriteAsync(new byte[16 << 10], TestRun.Token);
        }

        await request.Output.WriteAsync(new byte[100], TestRun.Token);

        Assert.InRange(upload.SentBytes, Window / 2, Window - 1); // The batch is full.
        Assert.Equal(100, request.SentBytes);
    }

    [Fact]
    public async Task Data_without_credit_closes_the_tunnel()
    {
        await SendAsync([.. Frame(TunnelFrame.Open), .. Frame(TunnelFrame.Data, Window), .. new byte[Window]]);
        await SendAsync([.. Frame(TunnelFrame.Data, 1), 0]);

        await Assert.ThrowsAsync<InvalidDataException>(() => _accepting.WaitAsync(Deadline, TestRun.Token));
    }

    [Fact]
    public async Task Data_after_the_end_of_a_stream_closes_the_tunnel()
    {
        await SendAsync([.. Frame(TunnelFrame.Open), .. Frame(TunnelFrame.End), .. Frame(TunnelFrame.Data, 1), 0]);
        _client.Shutdown(SocketShutdown.Send);

        await Assert.ThrowsAsync<InvalidDataException>(() => _accepting.WaitAsync(Deadline, TestRun.Token));
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public async Task A_side_that_provokes_frames_without_reading_them_is_disconnected()
    {
        const int MaxFloodBytes = 64 << 20; // Well above the kernel's buffers.
        _rejectsStreams = true;
        byte[] flood = [.. Enumerable.Repeat(Frame(TunnelFrame.Open), 10_000).SelectMany(frame => frame)];

        for (var sent = 0; sent < MaxFloodBytes && !_accepting.IsCompleted; sent += flood.Length)
        {
            await Task.WhenAny(SendAsync(flood), _accepting);
        }

        await Assert.ThrowsAsync<InvalidDataException>(() => _accepting.WaitAsync(Deadline, TestRun.Token));
    }

    private static byte[] Frame(TunnelFrame kind, int count = 0)
    {
        byte[] frame = [(byte)kind, 1, 0, 0, 0, 0, 0, 0, 0];
        BinaryPrimitives.WriteInt32LittleEndian(frame.AsSpan(5), count);
        return frame;
    }

    private static async Task<byte[]> ReadToEndAsync(TunnelStream stream)
    {
        using var received = new MemoryStream();
        await stream.Input.CopyToAsync(received).WaitAsync(Deadline);
        return received.ToArray();
    }

    private Task<int> SendAsync(byte[] bytes) => _client.SendAsync(bytes);

    private void OnOpened(TunnelStream stream)
    {
        if (_rejectsStreams)
        {
            stream.Abort();
        }
        else
        {
            _accepted.Writer.TryWrite(stream);
        }
    }

    // The opening side uses the runtime's sockets and the thread pool, and the accepting side a poller.
    private async Task<(TunnelStream Near, TunnelStream Far)> OpenAsync()
    {
        if (_opener is null)
        {
            var stream = new NetworkStream(_client);
            _opener = new Tunnel(new TunnelLink(stream, stream, _client.Dispose), MaxUnsentBytes);
            _opening = _opener.RunAsync();
        }

        return (_opener.Open(), await _accepted.Reader.ReadAsync().AsTask().WaitAsync(Deadline));
    }
}
