using System.Net;
using System.Net.Sockets;
using KvStore.Client.Api;
using KvStore.Tests.Api;

namespace KvStore.Tests.Proxy;

/// <summary>
/// The network between a proxy and the node named <c>leader</c>. It forwards the node's HTTP and Redis ports, and fails
/// on request. To the proxy, a broken link looks like a killed node.
/// </summary>
/// <remarks>
/// It also hides the member list in every node's responses, which would show the proxy a way around the link.
/// </remarks>
internal sealed class FaultyLink : IAsyncDisposable
{
    private readonly TcpListener _http = new(IPAddress.Loopback, 0);
    private readonly TcpListener _redis = new(IPAddress.Loopback, 0);
    private readonly CancellationTokenSource _broken = new();
    private readonly CancellationTokenSource _disposed = new();
    private readonly List<(TcpListener Listener, Task Running)> _followers = [];
    private readonly (string Actual, string Forwarded) _redisHeader;
    private readonly Task _running;
    private volatile bool _isSilent;

    public FaultyLink(TestCluster cluster)
    {
        _http.Start();
        _redis.Start();
        var redisPort = cluster.GetRedisPort("leader");
        const string Name = RedisListenerInfo.HeaderName;
        _redisHeader = ($"{Name}: {redisPort}", $"{Name}: {GetPort(_redis)}");
        List<string> nodes = [$"leader=http://127.0.0.1:{GetPort(_http)}"];
        foreach (var follower in cluster.Followers)
        {
            var listener = new TcpListener(IPAddress.Loopback, 0);
            listener.Start();
            nodes.Add($"{follower.Id}=http://127.0.0.1:{GetPort(listener)}");
            _followers.Add((listener, AcceptAsync(listener, follower.Address.Port, isLeader: false)));
        }

        Settings = new() { ["NODES"] = string.Join(',', nodes) };
        _running = Task.WhenAll(
            AcceptAsync(_http, cluster.Leader.Address.Port, isLeader: true),
            AcceptAsync(_redis, redisPort, isLeader: true));
    }

    /// <summary>The settings that make a proxy use this link.</summary>
    public Dictionary<string, string> Settings { get; }

    /// <summary>Whether the node seems to run a release without the relay protocol.</summary>
    public bool HidesRedisListener { get; set; }

    /// <summary>Drops everything that the node sends from now on. Requests still reach it.</summary>
    public void Silence() => _isSilent = true;

    /// <summary>Closes all connections, and refuses new ones.</summary>
    public async Task BreakAsync()
    {
        await _broken.CancelAsync();
        _http.Stop();
        _redis.Stop();
        await _running;
    }

    public async ValueTask DisposeAsync()
    {
        await BreakAsync();
        _http.Dispose();
        _redis.Dispose();
        _broken.Dispose();
        await _disposed.CancelAsync();
        foreach (var (listener, running) in _followers)
        {
            await running;
            listener.Dispose();
        }

        _disposed.Dispose();
    }

    private static int GetPort(TcpListener listener) => ((IPEndPoint)listener.LocalEndpoint).Port;

    private CancellationToken GetEnd(bool isLeader) => isLeader ? _broken.Token : _disposed.Token;

    private async Task AcceptAsync(TcpListener listener, int nodePort, bool isLeader)
    {
        List<Task> connections = [];
        while (!GetEnd(isLeader).IsCancellationRequested)
        {
            var accepting = listener.AcceptTcpClientAsync(GetEnd(isLeader)).AsTask();
            await Task.WhenAny(accepting);
            if (accepting.IsCompletedSuccessfully)
            {
                connections.Add(ForwardAsync(await accepting, nodePort, isLeader));
            }
        }

        await Task.WhenAny(Task.WhenAll(connections));
    }

    private async Task ForwardAsync(TcpClient accepted, int nodePort, bool isLeader)
    {
        using var proxy = accepted;
        using var node = new TcpClient { NoDelay = true };
        await node.ConnectAsync(IPAddress.Loopback, nodePort);
        await Task.WhenAny(
            proxy.GetStream().CopyToAsync(node.GetStream(), GetEnd(isLeader)),
            CopyResponsesAsync(node.GetStream(), proxy.GetStream(), isLeader));
    }

    private async Task CopyResponsesAsync(Stream node, Stream proxy, bool isLeader)
    {
        var buffer = new byte[16 << 10];
        while (await node.ReadAsync(buffer, GetEnd(isLeader)) is > 0 and var count)
        {
            var header = HidesRedisListener ? "Other: header" : _redisHeader.Forwarded;
            var text = Encoding.Latin1.GetString(buffer, 0, count)
                .Replace(_redisHeader.Actual, header, StringComparison.Ordinal)
                .Replace("\"members\":", "\"ignored\":", StringComparison.Ordinal);
            if (!(isLeader && _isSilent))
            {
                await proxy.WriteAsync(Encoding.Latin1.GetBytes(text), GetEnd(isLeader));
            }
        }

        await Task.Delay(isLeader && _isSilent ? Timeout.Infinite : 0, GetEnd(isLeader));
    }
}
