using System.Net;
using System.Text.Json;

namespace KvStore.Tests.Api;

/// <summary>
/// Tests that leave the cluster as they found it share one: it takes longer to start than they do to run.
/// </summary>
[CollectionDefinition(Name)]
public sealed class SharedCluster : ICollectionFixture<TestCluster>
{
    public const string Name = "a shared cluster";
}

/// <summary>
/// Nodes on free ports, with data in a temporary folder that goes with them. <c>leader</c> leads, W is 3, and there is
/// no secret.
/// </summary>
public sealed class TestCluster : IAsyncLifetime
{
    private static readonly string[] Names =
        ["leader", "follower1", "follower2", "follower3", "follower4", "follower5"];

    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kvstore-api-tests-");
    private readonly Dictionary<string, int> _ports = Names.ToDictionary(id => id, _ => FreePort.Next());
    private readonly Dictionary<string, int> _redisPorts = Names.ToDictionary(id => id, _ => FreePort.Next());
    private readonly SortedDictionary<int, TestNode> _running = [];

    /// <summary>How many nodes there are. What has nothing to do with quorums needs no more than two.</summary>
    public int Size { get; init; } = Names.Length;

    /// <summary>CLUSTER_SECRET of every node.</summary>
    public string Secret { get; init; } = "";

    /// <summary>https for nodes that have a certificate.</summary>
    public string Scheme { get; init; } = "http";

    /// <summary>Variables of every node.</summary>
    public Dictionary<string, string> Settings { get; init; } = [];

    private string[] Ids => Names[..Size];

    /// <summary>The node named <c>leader</c>.</summary>
    public TestNode Leader => _running[0];

    /// <summary>The others that run.</summary>
    public IReadOnlyList<TestNode> Followers => [.. _running.Where(node => node.Key > 0).Select(node => node.Value)];

    /// <summary>Every node that runs.</summary>
    public IReadOnlyList<TestNode> Nodes => [.. _running.Values];

    /// <summary>A client of <see cref="Leader"/>.</summary>
    public HttpClient Client => Leader.Client;

    /// <summary>The addresses of all but <c>leader</c>, whether they run or not.</summary>
    public IReadOnlyList<string> FollowerUrls => [.. Ids[1..].Select(id => UrlOf(id))];

    /// <summary>Starts a cluster and waits until <c>leader</c> leads five healthy followers.</summary>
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

    /// <inheritdoc />
    public async Task InitializeAsync()
    {
        // Building a node opens its database, on the caller's thread.
        foreach (var node in await Task.WhenAll(Ids.Select(id => Task.Run(() => NewNodeAsync(id, [])))))
        {
            _running.Add(Array.IndexOf(Names, node.Id), node);
        }

        await WaitUntilHealthyAsync();
    }

    /// <summary>Stops a node in good order. Nobody else takes its port: see <see cref="FreePort"/>.</summary>
    public async Task StopNodeAsync(string id)
    {
        if (_running.Remove(Array.IndexOf(Names, id), out var node))
        {
            await node.DisposeAsync();
        }
    }

    /// <summary>Starts a node that was stopped, at the same address.</summary>
    /// <param name="id">Its name.</param>
    /// <param name="overrides">Variables that are not as for the others.</param>
    /// <param name="wipeData">Whether its folder is empty now.</param>
    public async Task<TestNode> StartNodeAsync(
        string id, Dictionary<string, string>? overrides = null, bool wipeData = false)
    {
        if (wipeData)
        {
            Directory.Delete(GetDataDirectory(id), recursive: true);
        }

        return _running[Array.IndexOf(Names, id)] = await NewNodeAsync(id, overrides ?? []);
    }

    /// <summary>
    /// Starts another node with the name of one that runs, an address of its own, and an empty folder.
    /// </summary>
    public Task<TestNode> StartDuplicateNodeAsync(string id) => TestNode.StartAsync(
        id, $"http://127.0.0.1:{FreePort.Next()}",
        [
            new("NODES", string.Join(',', Ids.Select(node => $"{node}={UrlOf(node)}"))),
            new("DATA_DIR", GetDataDirectory($"{id}-twin")),
            new("CLUSTER_SECRET", Secret), .. Settings,
        ]);

    /// <summary>Waits until <c>leader</c> leads, and every other node that runs is healthy.</summary>
    public Task WaitUntilHealthyAsync() => Eventually.WaitForAsync(
        () => Client.FetchAsync("/replication"),
        answer => answer.Json.GetString("role") == "leader" && answer.Json.GetProperty("followers").EnumerateArray()
            .Where(follower => Followers.Any(node => node.Id == follower.GetString("id")))
            .All(follower => follower.GetString("state") == "healthy"),
        answer => answer.Text, "a leader with healthy followers");

    /// <summary>Waits until a node of those that run leads.</summary>
    public Task<TestNode?> WaitForLeaderAsync() => Eventually.WaitForAsync(
        async () =>
        {
            foreach (var node in Nodes)
            {
                if ((await node.Client.FetchAsync("/")).Json.GetString("role") == "leader")
                {
                    return node;
                }
            }

            return null;
        },
        node => node is not null, _ => "nobody", "a leader");

    /// <summary>Waits until every follower that runs shows the leader's whole log.</summary>
    public Task WaitUntilVisibleEverywhereAsync() => Eventually.WaitForAsync(
        async () => (await Client.FetchAsync("/replication")).AssertJson(HttpStatusCode.OK),
        seen => seen
            .GetProperty("followers")
            .EnumerateArray()
            .Where(follower => Followers.Any(node => node.Id == follower.GetString("id")))
            .All(follower => follower.GetInt64("shown_index") == seen.GetInt64("last_index")),
        seen => $"{seen}", "every follower to show everything");

    /// <summary>Waits until every node that runs has the same state, with all that is in a log (SAME END).</summary>
    public Task WaitForConvergenceAsync() => Eventually.WaitForAsync(
        async () =>
        {
            var indexes = await Task.WhenAll(
                Nodes.Select(async node => (await node.Client.FetchAsync("/")).Json.GetInt64("last_index")));
            var digests = await Task.WhenAll(
                Nodes.Select(async node => (await node.Client.FetchAsync("/replication/digest")).Text));
            return (Last: indexes.Max(), Digests: digests);
        },
        seen => seen.Digests.Distinct().Count() == 1 && JsonDocument.Parse(seen.Digests[0]).RootElement is var digest
            && digest.HasProperty("digest") && digest.GetInt64("index") >= seen.Last,
        seen => string.Join(", ", seen.Digests), "equal digests");

    /// <summary>The newest entry in the log of <c>leader</c>.</summary>
    public async Task<long> GetLastIndexAsync() => (await Client.FetchAsync("/")).Json.GetInt64("last_index");

    /// <summary>A folder for a node with this name.</summary>
    public string GetDataDirectory(string id) => Path.Combine(_folder.FullName, id);

    /// <inheritdoc />
    public async Task DisposeAsync()
    {
        await Task.WhenAll(_running.Values.Select(node => node.DisposeAsync().AsTask()));
        _folder.Delete(recursive: true);
    }

    /// <summary>Where a node serves Redis clients.</summary>
    public int GetRedisPort(string id) => _redisPorts[id];

    private string UrlOf(string id) => $"{Scheme}://127.0.0.1:{_ports[id]}";

    private Task<TestNode> NewNodeAsync(string id, Dictionary<string, string> changed) => TestNode.StartAsync(
        id, UrlOf(id),
        [
            new("NODES", string.Join(',', Ids.Select(node => $"{node}={UrlOf(node)}"))),
            new("DATA_DIR", GetDataDirectory(id)),
            new("CLUSTER_SECRET", Secret),
            new("REDIS_PORT", $"{_redisPorts[id]}"),
            .. Settings, .. changed,
        ]);
}
