using System.Net;
using System.Net.Sockets;
using KvStore.Node.Http;
using KvStore.Tests.Api;

namespace KvStore.Tests.Proxy;

/// <summary>
/// The network between a proxy and the node named <c>leader</c>. It forwards the node's HTTP and Redis ports, and fails
/// on request. To the proxy, a broken link looks like a killed node.
/// </summary>
internal sealed class FaultyLink : IAsyncDisposable
{
    private readonly TcpListener _http = new(IPAddress.Loopback, 0);
    private readonly TcpListener _redis = new(IPAddress.Loopback, 0);
    private readonly CancellationTokenSource _broken = new();
    private readonly (string Actual, string Forwarded) _redisHeader;
    private readonly Task _running;
    private volatile bool _isSilent;

    public FaultyLink(TestCluster cluster)
    {
        _http.Start();
        _redis.Start();
        var redisPort = cluster.GetRedisPort("leader");
        _redisHeader = ($"{RedisListenerHeader.Name}: {redisPort}", $"{RedisListenerHeader.Name}: {GetPort(_redis)}");
        Settings = new()
        {
            ["NODES"] = cluster.NodesSetting.Replace(
                cluster.Leader.Url, $"http://127.0.0.1:{GetPort(_http)}", StringComparison.Ordinal),
        };
        _running = Task.WhenAll(AcceptAsync(_http, cluster.Leader.Address.Port), AcceptAsync(_redis, redisPort));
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
    }

    private static int GetPort(TcpListener listener) => ((IPEndPoint)listener.LocalEndpoint).Port;

    private async Task AcceptAsync(TcpListener listener, int nodePort)
    {
        List<Task> connections = [];
        while (!_broken.IsCancellationRequested)
        {
            var accepting = listener.AcceptTcpClientAsync(_broken.Token).AsTask();
            await Task.WhenAny(accepting);
            if (accepting.IsCompletedSuccessfully)
            {
                connections.Add(ForwardAsync(await accepting, nodePort));
            }
        }

        await Task.WhenAny(Task.WhenAll(connections));
    }

    private async Task ForwardAsync(TcpClient accepted, int nodePort)
    {
        using var proxy = accepted;
        using var node = new TcpClient { NoDelay = true };
        await node.ConnectAsync(IPAddress.Loopback, nodePort);
        await Task.WhenAny(
            proxy.GetStream().CopyToAsync(node.GetStream(), _broken.Token),
            CopyResponsesAsync(node.GetStream(), proxy.GetStream()));
    }

    private async Task CopyResponsesAsync(Stream node, Stream proxy)
    {
        var buffer = new byte[16 << 10];
        while (await node.ReadAsync(buffer, _broken.Token) is > 0 and var count)
        {
            var header = HidesRedisListener ? "Other: header" : _redisHeader.Forwarded;
            var text = Encoding.Latin1.GetString(buffer, 0, count)
                .Replace(_redisHeader.Actual, header, StringComparison.Ordinal);
            await proxy.WriteAsync(_isSilent ? default : Encoding.Latin1.GetBytes(text), _broken.Token);
        }

        await Task.Delay(_isSilent ? Timeout.Infinite : 0, _broken.Token);
    }
}
