using System.Text.RegularExpressions;
using KvStore.Client;

namespace KvStore.Tests.Proxy;

/// <summary>
/// A <see cref="TestCluster"/> of three nodes, and a proxy that reaches them through <see cref="TcpLink"/>s. The links
/// to the first leader can fail.
/// </summary>
internal sealed class RelayScenario : IAsyncDisposable
{
    private readonly List<RedisClient> _clients = [];
    private readonly Dictionary<string, TcpLink> _httpLinks;
    private readonly TcpLink _redisLink;
    private readonly string _actualRedisHeader;
    private TestProxy? _proxy;

    private RelayScenario(TestCluster cluster)
    {
        Cluster = cluster;
        _actualRedisHeader = FormatRedisHeader(cluster.Leader.RedisPort);
        _redisLink = new TcpLink(new Uri($"redis://{cluster.Leader.RedisAddress}"));
        _httpLinks = cluster.Nodes.ToDictionary(node => node.Id, node => new TcpLink(node.Address, HideDirectRoutes));
    }

    public TestCluster Cluster { get; }

    public TestProxy Proxy => _proxy ?? throw new InvalidOperationException("The proxy has not been started.");

    /// <summary>Whether the first leader seems to have no Redis listener.</summary>
    public bool HidesRedisListener { get; set; }

    /// <summary>The link that carries the tunnels to the first leader.</summary>
    public TcpLink RedisLink => _redisLink;

    private List<TcpLink> LeaderLinks => [_httpLinks["leader"], _redisLink];

    /// <param name="proxySettings">Environment variables for the proxy alone.</param>
    public static async Task<RelayScenario> StartAsync(
        string secret = "", Dictionary<string, string>? proxySettings = null)
    {
        Dictionary<string, string> settings = new() { ["WRITE_QUORUM"] = "1", ["ALLOW_FLUSH"] = "true" };
        var scenario =
            new RelayScenario(await TestCluster.StartAsync(new() { Size = 3, Secret = secret, Settings = settings }));
        var nodes = string.Join(',', scenario._httpLinks.Select(link => $"{link.Key}={link.Value.Url}"));
        scenario._proxy = await scenario.Cluster.StartProxyAsync(new(proxySettings ?? []) { ["NODES"] = nodes });
        await Eventually.IsTrueAsync("a leader", () => Task.FromResult(scenario.Proxy.Tracker.Current != null));
        return scenario;
    }

    /// <summary>Connects to the proxy and executes commands, none of which may fail.</summary>
    public Task<RedisClient> ConnectAsync(params string[] commands) => ConnectAsync(Proxy, commands);

    public Task<RedisClient> ConnectToNodeAsync(string id) => ConnectAsync(Cluster[id], []);

    /// <summary>Returns the link that carries the polls and the HTTP requests to a node.</summary>
    public TcpLink GetHttpLink(string id) => _httpLinks[id];

    /// <summary>Transfers leadership gracefully, as a failback does.</summary>
    public Task TransferLeadershipAsync(string to) => Cluster.TransferLeadershipAsync(Cluster[to]);

    /// <summary>Lets nothing pass from the first leader to the proxy. Requests still reach the leader.</summary>
    public void SilenceLeader() => LeaderLinks.ForEach(link => link.Break(LinkFault.HeldResponses));

    /// <summary>Resets the proxy's connections to the first leader, which keeps leading.</summary>
    public void ResetLinks()
    {
        LeaderLinks.ForEach(link => link.Break(LinkFault.Reset));
        LeaderLinks.ForEach(link => link.Heal());
    }

    /// <summary>Waits until the first leader has a reply to a command that comes from a direct connection.</summary>
    public async Task WaitForReplyAsync(string command, string reply)
    {
        var direct = await ConnectToNodeAsync("leader");
        await Eventually.WaitForAsync(
            () => direct.ExecuteAsync(command), actual => actual == reply, text => text, reply);
    }

    /// <summary>Makes the first leader look like a killed node to the proxy.</summary>
    public Task DisconnectLeaderAsync() => CloseAsync(LeaderLinks);

    /// <summary>Replaces the first leader without a last word from it to the proxy, as a crash does.</summary>
    public async Task CrashLeaderAsync()
    {
        await DisconnectLeaderAsync();
        await TransferLeadershipAsync("follower1");
    }

    public Task LoseLeaderAsync(Loss loss)
    {
        if (loss == Loss.BrokenLink)
        {
            ResetLinks();
            return Task.CompletedTask;
        }

        return loss == Loss.Crash ? CrashLeaderAsync() : TransferLeadershipAsync("follower1");
    }

    /// <summary>Waits until a node, by default the first leader, has a client that is blocked.</summary>
    public async Task WaitForBlockedClientAsync(string nodeId = "leader")
    {
        await Eventually.WaitForAsync(
            async () => await (await ConnectToNodeAsync(nodeId)).ExecuteAsync("INFO clients"),
            info => info.Contains("blocked_clients:1", StringComparison.Ordinal),
            info => info,
            "a blocked client");
    }

    public async ValueTask DisposeAsync()
    {
        _clients.ForEach(client => client.Dispose());
        await CloseAsync([_redisLink, .. _httpLinks.Values]);
        await Proxy.DisposeAsync();
        await Cluster.DisposeAsync();
    }

    private static string FormatRedisHeader(int port) => $"{RedisListenerInfo.HeaderName}: {port}";

    private static Task CloseAsync(List<TcpLink> links) =>
        Task.WhenAll(links.Select(link => link.DisposeAsync().AsTask()));

    // The leader's Redis port and the member list would show the proxy a way around the links.
    private string HideDirectRoutes(string response)
    {
        var header = HidesRedisListener ? "Other: header" : FormatRedisHeader(_redisLink.Address.Port);
        return Regex.Replace(
            response.Replace(_actualRedisHeader, header, StringComparison.Ordinal),
            @"(?<=""members"":\[)[^\]]*",
            members => new string(' ', members.Length)); // Content-Length must stay right.
    }

    private async Task<RedisClient> ConnectAsync(NodeEndpoint server, string[] commands)
    {
        var client = await server.ConnectRedisAsync();
        _clients.Add(client);
        foreach (var command in commands)
        {
            Assert.DoesNotMatch(@"^(-|\(closed)", await client.ExecuteAsync(command));
        }

        return client;
    }
}
