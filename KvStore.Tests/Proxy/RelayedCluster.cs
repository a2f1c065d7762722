using KvStore.Tests.Api;
using KvStore.Tests.Redis;

namespace KvStore.Tests.Proxy;

/// <summary>Three nodes and a proxy, which reaches the first leader through a <see cref="FaultyLink"/>.</summary>
internal sealed class RelayedCluster : IAsyncDisposable
{
    private readonly List<RedisClient> _clients = [];

    private RelayedCluster(TestCluster cluster, FaultyLink link, TestProxy proxy)
    {
        Cluster = cluster;
        Link = link;
        Proxy = proxy;
    }

    public TestCluster Cluster { get; }

    public FaultyLink Link { get; }

    public TestProxy Proxy { get; }

    /// <param name="proxySettings">Environment variables for the proxy alone.</param>
    public static async Task<RelayedCluster> StartAsync(
        string secret = "", Dictionary<string, string>? proxySettings = null)
    {
        var cluster = await TestCluster.StartAsync(
            new() { Size = 3, Secret = secret, Settings = { ["WRITE_QUORUM"] = "1" } });
        var link = new FaultyLink(cluster);
        var proxy = await TestProxy.StartAsync(cluster, link.Settings.Concat(proxySettings ?? []).ToDictionary());
        await Eventually.IsTrueAsync("a leader", () => Task.FromResult(proxy.Tracker.Current != null));
        return new RelayedCluster(cluster, link, proxy);
    }

    /// <summary>Connects to the proxy and executes commands, none of which may fail.</summary>
    public Task<RedisClient> ConnectAsync(params string[] commands) => ConnectAsync(Proxy.RedisPort, commands);

    public Task<RedisClient> ConnectToNodeAsync(string id) => ConnectAsync(Cluster.GetRedisPort(id), []);

    /// <summary>Transfers leadership gracefully, as a failback does.</summary>
    public async Task TransferLeadershipAsync(string to)
    {
        var secret = Cluster.Secret.Length > 0 ? Cluster.Secret : null;
        await Eventually.IsTrueAsync($"{to} to lead", async () =>
        {
            var leader = await Cluster.WaitForLeaderAsync();
            await leader.Client.RequestAsync(HttpMethod.Post, $"/admin/handover/{to}", null, secret);
            return Cluster.Nodes.Single(node => node.Id == to).IsLeader;
        });
    }

    /// <summary>Replaces the first leader without a last word from it to the proxy, as a crash does.</summary>
    public async Task CrashLeaderAsync()
    {
        await Link.BreakAsync();
        await TransferLeadershipAsync("follower1");
    }

    /// <summary>Waits until the first leader has a client that is blocked.</summary>
    public async Task WaitForBlockedClientAsync()
    {
        var direct = await ConnectToNodeAsync("leader");
        await Eventually.WaitForAsync(
            () => direct.ExecuteAsync("INFO clients"),
            info => info.Contains("blocked_clients:1", StringComparison.Ordinal),
            info => info,
            "a blocked client");
    }

    public async ValueTask DisposeAsync()
    {
        _clients.ForEach(client => client.Dispose());
        await Link.DisposeAsync();
        await Proxy.DisposeAsync();
        await Cluster.DisposeAsync();
    }

    private async Task<RedisClient> ConnectAsync(int port, string[] commands)
    {
        var client = await RedisClient.ConnectAsync(port);
        _clients.Add(client);
        foreach (var command in commands)
        {
            Assert.DoesNotMatch(@"^(-|\(closed)", await client.ExecuteAsync(command));
        }

        return client;
    }
}
