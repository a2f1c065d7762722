using System.Net;
using System.Net.Sockets;
using KvStore.Client;
using KvStore.Transport;

namespace KvStore.Proxy;

/// <summary>
/// The proxy's tunnels to each node: one for each socket thread, so that one thread serves a client and its stream.
/// A tunnel to a retired node closes with its last stream. This class is thread-safe.
/// </summary>
/// <param name="certificates">Validates the certificate of a node that uses TLS.</param>
/// <param name="token">The cluster's credentials; null if the proxy has none.</param>
internal sealed class NodeTunnels(Certificates certificates, string? token, TimeProvider time, ILogger logger)
{
    private const int MaxUnsentBytes = 64 << 10;
    private const int MaxResponseBytes = 512;

    private static readonly TimeSpan ConnectTimeout = TimeSpan.FromSeconds(5);

    private readonly Lock _gate = new();
    private readonly List<Slot> _slots = [];

    /// <summary>Returns a tunnel to a node. Concurrent callers share one attempt to connect.</summary>
    /// <param name="poller">The client's poller; null with the runtime's sockets.</param>
    public Task<Tunnel> GetAsync(Upstream node, Poller? poller)
    {
        lock (_gate)
        {
            var slot = _slots.Find(slot => slot.Node == node && slot.Poller == poller && slot.IsUsable);
            if (slot is null)
            {
                var opened = new TaskCompletionSource<Tunnel>(TaskCreationOptions.RunContinuationsAsynchronously);
                slot = new Slot(node, poller, opened.Task, Task.Run(() => RunAsync(node, poller, opened)));
                _slots.RemoveAll(static slot => slot.Running.IsCompleted);
                _slots.Add(slot);
            }

            return slot.Opened;
        }
    }

    /// <summary>Returns a tunnel to a node, for whichever thread has used one last.</summary>
    public Task<Tunnel> GetAnyAsync(Upstream node)
    {
        lock (_gate)
        {
            return GetAsync(node, _slots.LastOrDefault()?.Poller);
        }
    }

    /// <summary>Closes every tunnel once its streams have closed.</summary>
    public Task CloseAsync()
    {
        lock (_gate)
        {
            return Task.WhenAll(_slots.Select(static async slot =>
            {
                (await slot.Opened).Drain();
                await slot.Running;
            }));
        }
    }

    private static async Task<Stream> ConnectAsync(DnsEndPoint endPoint, Poller? poller, CancellationToken timeout)
    {
        // A node that is configured for localhost always accepts Redis clients over IPv4.
        var addresses = await Dns.GetHostAddressesAsync(endPoint.Host, timeout);
        SocketException? failure = null;
        foreach (var address in addresses.OrderBy(address => address.AddressFamily != AddressFamily.InterNetwork))
        {
            try
            {
                var resolved = new IPEndPoint(address, endPoint.Port);
                return await TcpStreams.ConnectAsync(resolved, poller, TcpKeepAlive.SilenceTimeout, timeout);
            }
            catch (SocketException e)
            {
                failure ??= e;
            }
        }

        throw new IOException(failure?.Message, failure);
    }

    // The node sends nothing after its response until a stream is opened.
    private async Task RequestTunnelAsync(Stream stream, CancellationToken timeout)
    {
        var request = new ArrayBufferWriter<byte>();
        request.WriteCommand(token is null ? [Tunnel.Command] : [Tunnel.Command, token]);
        await stream.WriteAsync(request.WrittenMemory, timeout);
        var response = new byte[MaxResponseBytes];
        var count = await stream.ReadAtLeastAsync(response, "+OK\r\n".Length, throwOnEndOfStream: false, timeout);
        if (!response.AsSpan(0, count).SequenceEqual("+OK\r\n"u8))
        {
            var text = Encoding.UTF8.GetString(response, 0, count).Trim();
            throw text is ['-', .. var error]
                ? new TunnelRefusedException(error)
                : new IOException($"The node refused a tunnel. {text}");
        }
    }

    private async Task RunAsync(Upstream node, Poller? poller, TaskCompletionSource<Tunnel> opened)
    {
        try
        {
            using var timeout = new CancellationTokenSource(ConnectTimeout, time);
            var endPoint = node.Claim.RedisEndPoint!;
            await using var socket = await ConnectAsync(endPoint, poller, timeout.Token);
            await using var stream = node.Claim.RedisUsesTls
                ? await certificates.ConnectAsync(socket, node.NodeId, endPoint.Host, protocol: null, timeout.Token)
                : socket;
            await RequestTunnelAsync(stream, timeout.Token);

            var tunnel = new Tunnel(TunnelLink.FromConnected(socket, stream, poller), MaxUnsentBytes) { Time = time };
            await using var retirement = node.Retired.Register(tunnel.Drain);
            opened.SetResult(tunnel);
            await tunnel.RunAsync();
        }
        catch (Exception e)
        {
            if (!opened.TrySetException(e))
            {
                logger.RedisConnectionFailed(e);
            }
        }
    }

    private sealed record Slot(Upstream Node, Poller? Poller, Task<Tunnel> Opened, Task Running)
    {
        public bool IsUsable => !Opened.IsCompleted || Opened is { IsCompletedSuccessfully: true, Result.IsOpen: true };
    }
}
