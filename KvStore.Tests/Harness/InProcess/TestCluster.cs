using System.Collections.Concurrent;
using System.Net;
using System.Text.Json;
using KvStore.Node;
using KvStore.Node.Configuration;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Harness;

/// <summary>
/// A cluster of <see cref="TestNode"/>s inside the test process, on free ports and with temporary data directories. By
/// default there are six, with a write quorum of 3 and no cluster secret.
/// </summary>
public sealed class TestCluster : Cluster<TestNode>, IAsyncLifetime
{
    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("kvstore-api-tests-");
    private readonly ConcurrentDictionary<string, int> _httpPorts = [];
    private readonly ConcurrentDictionary<string, int> _redisPorts = [];
    private readonly ConcurrentDictionary<string, TestNode> _running = [];
    private readonly ConcurrentDictionary<string, string> _joinUrls = [];
    private readonly List<string> _joinedIds = [];

    /// <summary>
    /// The number of initial nodes. Two suffice for most tests. Commit and failover tests need at least three, because
    /// the leader of two nodes commits without its follower.
    /// </summary>
    public int Size { get; init; } = 6;

    /// <summary>The URL scheme of the nodes. <c>https</c> needs a certificate in <see cref="Settings"/>.</summary>
    public string Scheme { get; init; } = "http";

    /// <summary>Additional environment variables for every node.</summary>
    public Dictionary<string, string> Settings { get; init; } = [];

    /// <summary>Replaces services of the node named <c>leader</c>, for example to give one a fake clock.</summary>
    public Action<IServiceCollection>? ConfigureLeaderServices { get; init; }

    /// <summary>The running nodes, in order. A node that is started again is a new object.</summary>
    public override IReadOnlyList<TestNode> Nodes => [.. NodeIds.Select(_running.GetValueOrDefault).OfType<TestNode>()];

    /// <summary>The HTTP client of the node named <c>leader</c>.</summary>
    public HttpClient Client => Leader.Client;

    /// <summary>The URLs of all nodes other than <c>leader</c>, including stopped ones.</summary>
    public IReadOnlyList<string> FollowerUrls => [.. NodeIds.Skip(1).Select(GetUrl)];

    /// <summary>The value of <c>NODES</c>.</summary>
    public string NodesSetting => string.Join(',', GetInitialIds(Size).Select(id => $"{id}={GetUrl(id)}"));

    /// <summary>Changes the options of every node beyond what its settings allow, such as its limits.</summary>
    internal Func<NodeOptions, NodeOptions>? ChangeOptions { get; init; }

    private IEnumerable<string> NodeIds => GetInitialIds(Size).Concat(_joinedIds);

    /// <summary>Initializes a cluster that is not an xunit fixture, and disposes it if that fails.</summary>
    public static async Task<TestCluster> StartAsync(TestCluster cluster)
    {
        try
        {
            await cluster.InitializeAsync();
            return cluster;
        }
        catch
        {
            await cluster.DisposeAsync();
            throw;
        }
    }

    /// <summary>Starts all nodes and waits until the cluster is healthy.</summary>
    public async ValueTask InitializeAsync()
    {
        // Building a node opens its database synchronously, so each node starts on a thread of its own.
        await Task.WhenAll(NodeIds.Select(id => Task.Run(() => StartNodeAsync(id))));
        if (Nodes is [{ IsLeader: false } single])
        {
            // A single new node would wait about 2 s for the members of a cluster that it may have forgotten.
            await single.ExpireElectionTimerAsync();
        }

        await WaitUntilHealthyAsync();
    }

    public async ValueTask DisposeAsync()
    {
        await StopAllAsync();
        _directory.Delete(recursive: true);
    }

    /// <summary>Starts a node that is not running, on the ports that it used before.</summary>
    /// <param name="overrides">Environment variables that differ from those of the other nodes.</param>
    /// <param name="wipeData">Whether to delete the node's data directory first.</param>
    public async Task<TestNode> StartNodeAsync(
        string id, Dictionary<string, string>? overrides = null, bool wipeData = false)
    {
        if (wipeData)
        {
            Directory.Delete(GetDataDirectory(id), recursive: true);
        }

        List<KeyValuePair<string, string>> settings =
            [new("REDIS_PORT", $"{GetRedisPort(id)}"), new("DATA_DIR", GetDataDirectory(id)), .. GetSharedSettings()];
        if (_joinUrls.TryGetValue(id, out var joinUrl))
        {
            settings.AddRange([new("NODES", ""), new("JOIN", joinUrl)]);
        }

        settings.AddRange(overrides ?? []);
        var node = await TestNode.StartAsync(id, GetUrl(id), settings, services => ConfigureServices(id, services));
        _running[id] = node;
        return node;
    }

    /// <summary>Starts a node with <c>JOIN</c>, as later calls of <see cref="StartNodeAsync"/> then do too.</summary>
    /// <param name="via">The node that <c>JOIN</c> names.</param>
    /// <param name="overrides">Environment variables that differ from those of the other nodes.</param>
    public Task<TestNode> StartJoiningNodeAsync(string id, TestNode via, Dictionary<string, string>? overrides = null)
    {
        _joinUrls[id] = via.Url;
        if (!NodeIds.Contains(id))
        {
            _joinedIds.Add(id);
        }

        return StartNodeAsync(id, overrides);
    }

    /// <summary>Starts a node with <c>JOIN</c>, and waits until it is a voter and ready.</summary>
    /// <param name="via">The node that <c>JOIN</c> names; null for the first running node.</param>
    public async Task<TestNode> AddNodeAsync(string id, TestNode? via = null)
    {
        var node = await StartJoiningNodeAsync(id, via ?? Nodes[0]);
        await WaitUntilVoterAsync(node);
        return node;
    }

    /// <summary>Waits until a node is ready, and knows that it is a voter.</summary>
    public async Task WaitUntilVoterAsync(TestNode node)
    {
        await node.WaitForHealthAsync(HttpStatusCode.OK);
        await Eventually.WaitForAsync(
            () => SendAdminAsync(node, HttpMethod.Get, "/admin/members"),
            response => response.Status == HttpStatusCode.OK
                && !response.Json.GetProperty("changing").GetBoolean()
                && response.Json.GetArray("members").Any(IsVoter),
            response => response.Text,
            $"{node.Id} to be a voter");

        bool IsVoter(JsonElement member) => member.GetString("id") == node.Id && member.GetString("role") == "voter";
    }

    /// <summary>
    /// Starts a second node with the ID of a running one, but with its own port and an empty data directory. The caller
    /// disposes it.
    /// </summary>
    public Task<TestNode> StartDuplicateNodeAsync(string id) => TestNode.StartAsync(
        id,
        $"http://127.0.0.1:{FreePort.Next()}",
        [new("DATA_DIR", GetDataDirectory($"{id}-copy")), .. GetSharedSettings()]);

    /// <summary>Starts a proxy with the cluster's scheme, secret and settings. The caller disposes it.</summary>
    /// <param name="overrides">Environment variables that differ from those of the nodes.</param>
    public Task<TestProxy> StartProxyAsync(Dictionary<string, string>? overrides = null) => TestProxy.StartAsync(
        [new("urls", $"{Scheme}://127.0.0.1:{FreePort.Next()}"), .. GetSharedSettings(), .. overrides ?? []]);

    /// <summary>Stops a node gracefully. Its ports stay reserved; see <see cref="FreePort"/>.</summary>
    public async Task StopNodeAsync(string id)
    {
        if (_running.TryRemove(id, out var node))
        {
            await node.DisposeAsync();
        }
    }

    /// <summary>Stops all nodes without causing a failover.</summary>
    public async Task StopAllAsync()
    {
        // The current leader stops last. While it has followers it spends seconds trying to transfer leadership to
        // them.
        var followers = Nodes.Where(node => !node.IsLeader).ToList();
        await Task.WhenAll(followers.Select(node => StopNodeAsync(node.Id)));
        await Task.WhenAll(Nodes.Select(node => StopNodeAsync(node.Id)));
    }

    /// <summary>Gives a stopped node another HTTP port. Running nodes keep their <c>NODES</c>.</summary>
    public void ChangeAddress(string id) => _httpPorts[id] = FreePort.Next();

    /// <summary>Returns a node's data directory, which may not exist yet.</summary>
    public string GetDataDirectory(string id) => Path.Combine(_directory.FullName, id);

    /// <summary>Returns the URL of a node, whether or not it is running.</summary>
    public string GetUrl(string id) => $"{Scheme}://127.0.0.1:{_httpPorts.GetOrAdd(id, _ => FreePort.Next())}";

    public int GetRedisPort(string id) => _redisPorts.GetOrAdd(id, _ => FreePort.Next());

    private void ConfigureServices(string id, IServiceCollection services)
    {
        if (ChangeOptions is not null)
        {
            // The replica's registrations capture the options, so they are replaced too.
            var registered = services.Single(service => service.ServiceType == typeof(NodeOptions));
            var options = ChangeOptions((NodeOptions)registered.ImplementationInstance!);
            services.AddSingleton(options);
            services.AddReplica(options);
        }

        if (id == LeaderId)
        {
            ConfigureLeaderServices?.Invoke(services);
        }
    }

    private KeyValuePair<string, string>[] GetSharedSettings() =>
        [new("NODES", NodesSetting), new("CLUSTER_SECRET", Secret), .. Settings];
}
