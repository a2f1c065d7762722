using System.Collections.Concurrent;
using System.Net.Http.Json;
using System.Text.Json;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Harness;

/// <summary>
/// A cluster of <see cref="TestNode"/>s inside the test process, on free ports and with temporary data directories. The
/// nodes are named <c>leader</c>, <c>follower1</c>, <c>follower2</c> and so on. By default there are six, with a write
/// quorum of 3 and no cluster secret.
/// </summary>
public sealed partial class TestCluster : IAsyncLifetime
{
    private const string LeaderId = "leader";

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("kvstore-api-tests-");
    private readonly ConcurrentDictionary<string, int> _httpPorts = [];
    private readonly ConcurrentDictionary<string, int> _redisPorts = [];
    private readonly ConcurrentDictionary<string, TestNode> _running = [];
    private readonly ConcurrentDictionary<string, string> _joinUrls = [];

    /// <summary>
    /// The number of initial nodes. Two suffice for most tests. Commit and failover tests need at least three, because
    /// the leader of two nodes commits without its follower.
    /// </summary>
    public int Size { get; init; } = 6;

    /// <summary>The <c>CLUSTER_SECRET</c> of every node; empty for none.</summary>
    public string Secret { get; init; } = "";

    /// <summary>The URL scheme of the nodes. <c>https</c> needs a certificate in <see cref="Settings"/>.</summary>
    public string Scheme { get; init; } = "http";

    /// <summary>Additional environment variables for every node.</summary>
    public Dictionary<string, string> Settings { get; init; } = [];

    /// <summary>Replaces services of the node named <c>leader</c>, for example to give one a fake clock.</summary>
    public Action<IServiceCollection>? ConfigureLeaderServices { get; init; }

    /// <summary>The node named <c>leader</c>, which is the preferred leader, whatever its current role.</summary>
    public TestNode Leader => _running[LeaderId];

    /// <summary>The running nodes other than <see cref="Leader"/>, in order.</summary>
    public IReadOnlyList<TestNode> Followers => [.. Nodes.Where(node => node.Id != LeaderId)];

    /// <summary>All running nodes, in order.</summary>
    public IReadOnlyList<TestNode> Nodes => [.. NodeIds.Select(_running.GetValueOrDefault).OfType<TestNode>()];

    /// <summary>The HTTP client of <see cref="Leader"/>.</summary>
    public HttpClient Client => Leader.Client;

    /// <summary>The URLs of all nodes other than <see cref="Leader"/>, including stopped ones.</summary>
    public IReadOnlyList<string> FollowerUrls => [.. NodeIds.Skip(1).Select(GetUrl)];

    /// <summary>The value of <c>NODES</c>.</summary>
    public string NodesSetting => string.Join(',', InitialIds.Select(id => $"{id}={GetUrl(id)}"));

    private IEnumerable<string> NodeIds => InitialIds.Concat(_joinedIds);

    private IEnumerable<string> InitialIds =>
        Enumerable.Range(1, Size - 1).Select(i => $"follower{i}").Prepend(LeaderId);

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
    public async Task InitializeAsync()
    {
        // Building a node opens its database synchronously, so each node starts on a thread of its own.
        await Task.WhenAll(NodeIds.Select(id => Task.Run(() => StartNodeAsync(id))));
        await WaitUntilHealthyAsync();
    }

    public async Task DisposeAsync()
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
            [new("REDIS_PORT", $"{GetRedisPort(id)}"), .. GetSettings(GetDataDirectory(id))];
        if (_joinUrls.TryGetValue(id, out var joinUrl))
        {
            settings.AddRange([new("NODES", ""), new("JOIN", joinUrl)]);
        }

        settings.AddRange(overrides ?? []);
        var node = await TestNode.StartAsync(id, GetUrl(id), settings, id == LeaderId ? ConfigureLeaderServices : null);
        _running[id] = node;
        return node;
    }

    /// <summary>
    /// Starts a second node with the ID of a running one, but with its own port and an empty data directory. The caller
    /// disposes it.
    /// </summary>
    public Task<TestNode> StartDuplicateNodeAsync(string id) =>
        TestNode.StartAsync(id, $"http://127.0.0.1:{FreePort.Next()}", GetSettings(GetDataDirectory($"{id}-copy")));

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
        // them, and a follower that has lost its leader waits for a new one before it stops.
        var followers = Nodes.Where(node => !node.IsLeader).ToList();
        await Task.WhenAll(followers.Select(node => StopNodeAsync(node.Id)));
        await Task.WhenAll(Nodes.Select(node => StopNodeAsync(node.Id)));
    }

    /// <summary>
    /// Waits until <see cref="Leader"/> is the leader, reports every running follower as healthy, and all running nodes
    /// are connected to each other. Without those connections, a follower could not win an election.
    /// </summary>
    public async Task WaitUntilHealthyAsync()
    {
        await WaitForReplicationStatusAsync(Leader, IsLeaderWithHealthyFollowers, "a leader with healthy followers");
        foreach (var follower in Followers)
        {
            await WaitForReplicationStatusAsync(
                follower, IsConnectedToAllPeers, $"{follower.Id} to connect to its peers");
        }
    }

    /// <summary>Waits until some node is the leader of all other running nodes, and returns that node.</summary>
    public async Task<TestNode> WaitForLeaderAsync()
    {
        var leader = await Eventually.WaitForAsync(
            FindLeaderAsync, node => node is not null, _ => "none", "a leader with healthy followers");
        return leader!;

        async Task<TestNode?> FindLeaderAsync()
        {
            foreach (var node in Nodes)
            {
                if (IsLeaderWithHealthyFollowers(await node.Client.GetJsonAsync("/replication")))
                {
                    return node;
                }
            }

            return null;
        }
    }

    /// <summary>Waits until the leader's whole log is visible to reads on every running follower.</summary>
    public Task WaitUntilVisibleEverywhereAsync() => WaitForReplicationStatusAsync(
        Leader,
        status => GetRunningPeers(status, "followers")
            .All(follower => follower.GetInt64("shown_index") == status.GetInt64("last_index")),
        "all writes to become visible on every follower");

    /// <summary>Waits until all running nodes have applied every entry and have equal state digests.</summary>
    public async Task WaitForConvergenceAsync()
    {
        await Eventually.WaitForAsync(ObserveAsync, HasConverged, Describe, "equal state digests");

        async Task<(long LastIndex, ApiResponse[] Digests)> ObserveAsync()
        {
            var infos = await Task.WhenAll(Nodes.Select(node => node.Client.GetJsonAsync("/")));
            var digests = await Task.WhenAll(Nodes.Select(node => node.Client.FetchAsync("/replication/digest")));
            return (infos.Max(info => info.GetInt64("last_index")), digests);
        }

        static bool HasConverged((long LastIndex, ApiResponse[] Digests) observed)
        {
            var first = observed.Digests[0];
            return observed.Digests.All(digest => digest.Text == first.Text)
                && first.Json.HasProperty("digest")
                && first.Json.GetInt64("index") >= observed.LastIndex;
        }

        static string Describe((long LastIndex, ApiResponse[] Digests) observed) =>
            string.Join(", ", observed.Digests.Select(digest => digest.Text));
    }

    /// <summary>Waits until the status that the leader reports for a follower is as expected, and returns it.</summary>
    /// <param name="description">Completes "Timed out waiting for …".</param>
    public Task<JsonElement> WaitForFollowerAsync(string id, Func<JsonElement, bool> isExpected, string description)
    {
        return Eventually.WaitForAsync(GetStatusAsync, isExpected, status => $"{status}", description);

        async Task<JsonElement> GetStatusAsync()
        {
            var replication = await Client.GetJsonAsync("/replication");
            return replication.GetArray("followers").Single(follower => follower.GetString("id") == id);
        }
    }

    /// <summary>Waits until the cause that the leader reports for a follower's problem contains some text.</summary>
    public Task WaitForFollowerCauseAsync(string id, string text) => WaitForFollowerAsync(
        id,
        status => status.HasProperty("cause") && status.GetString("cause").Contains(text, StringComparison.Ordinal),
        $"the leader to report '{text}' for {id}");

    /// <summary>Stops the leader from sending log entries to a follower.</summary>
    public async Task PauseReplicationAsync(string followerId)
    {
        var response = await PostAdminAsync($"/admin/replication/{followerId}/pause");
        Assert.Equal($$"""{"status":"paused","node":"{{followerId}}"}""", response.Text);
    }

    /// <summary>Resumes replication to a follower, and waits until the follower has caught up.</summary>
    public async Task ResumeReplicationAsync(string followerId)
    {
        var response = await PostAdminAsync($"/admin/replication/{followerId}/resume");
        Assert.Equal($$"""{"status":"resumed","node":"{{followerId}}"}""", response.Text);
        await WaitUntilHealthyAsync();
    }

    /// <summary>Returns the index of the last entry in the log of <see cref="Leader"/>.</summary>
    public async Task<long> GetLastIndexAsync() => (await Client.GetJsonAsync("/")).GetInt64("last_index");

    /// <summary>Returns a node's data directory, which may not exist yet.</summary>
    public string GetDataDirectory(string id) => Path.Combine(_directory.FullName, id);

    /// <summary>Returns the URL of a node, whether or not it is running.</summary>
    public string GetUrl(string id) => $"{Scheme}://127.0.0.1:{_httpPorts.GetOrAdd(id, _ => FreePort.Next())}";

    public int GetRedisPort(string id) => _redisPorts.GetOrAdd(id, _ => FreePort.Next());

    /// <summary>Posts to <see cref="Leader"/> with the cluster secret, if there is one.</summary>
    internal Task<ApiResponse> PostAdminAsync(string path, object? body = null) =>
        SendAdminAsync(Leader, HttpMethod.Post, path, body);

    /// <summary>Sends a request to a node with the cluster secret, if there is one.</summary>
    internal Task<ApiResponse> SendAdminAsync(TestNode node, HttpMethod method, string path, object? body = null) =>
        node.Client.RequestAsync(
            method, path, body is null ? null : JsonContent.Create(body), Secret.Length > 0 ? Secret : null);

    private static Task<JsonElement> WaitForReplicationStatusAsync(
        TestNode node, Func<JsonElement, bool> isExpected, string description) =>
        Eventually.WaitForAsync(
            () => node.Client.GetJsonAsync("/replication"), isExpected, status => $"{status}", description);

    private bool IsLeaderWithHealthyFollowers(JsonElement status) =>
        status.GetString("role") == "leader"
        && GetRunningPeers(status, "followers").All(follower => follower.GetString("state") == "healthy");

    // Only a node that is not the leader lists its peers under "nodes".
    private bool IsConnectedToAllPeers(JsonElement status) =>
        status.HasProperty("nodes")
        && GetRunningPeers(status, "nodes").All(peer => peer.GetProperty("connected").GetBoolean());

    private IEnumerable<JsonElement> GetRunningPeers(JsonElement status, string property) =>
        status.GetArray(property).Where(peer => _running.ContainsKey(peer.GetString("id")));

    private KeyValuePair<string, string>[] GetSettings(string dataDirectory) =>
    [
        new("NODES", NodesSetting),
        new("DATA_DIR", dataDirectory),
        new("CLUSTER_SECRET", Secret),
        .. Settings,
    ];
}
