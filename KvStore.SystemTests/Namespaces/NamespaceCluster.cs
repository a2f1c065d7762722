using System.Net;
using System.Net.Http.Headers;
using System.Net.Http.Json;
using System.Net.Sockets;
using System.Text.Json;
using KvStore.Tests.Integration;
using KvStore.Tests.Redis;
using Xunit.Abstractions;

namespace KvStore.SystemTests.Namespaces;

/// <summary>
/// The six nodes as on six machines, each with a clock that can jump, and real packets between them that can be
/// stopped.
/// </summary>
internal sealed class NamespaceCluster : IClusterEndpoints, IAsyncDisposable
{
    private static readonly JsonSerializerOptions Json =
        new() { PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower };
    private static readonly TimeSpan ReplyLimit = TimeSpan.FromSeconds(5);

    private readonly PrivateNetwork _network = new(Cluster.Nodes.Count);
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kvstore-machines-");
    private readonly HttpClient _client = new(new SocketsHttpHandler { UseProxy = false });
    private readonly Stopwatch _time = Stopwatch.StartNew();
    private readonly List<(TimeSpan At, string Line)> _story = [];
    private readonly ITestOutputHelper? _output;
    private readonly Dictionary<string, string> _settings;
    private readonly List<NamespaceNode> _machines;
    private LinkEmulator? _links;

    private NamespaceCluster(ITestOutputHelper? output, int quorum)
    {
        _output = output;
        _machines = [.. Cluster.Nodes.Select((name, i) =>
            new NamespaceNode(
                name,
                _network.GetAddress(i),
                _network.GetCommandPrefix(i),
                Path.Combine(_folder.FullName, name),
                Log))];
        _settings = new()
        {
            ["NODES"] = string.Join(',', _machines.Select(machine => $"{machine.Name}={machine.Url}")),
            ["CLUSTER_SECRET"] = Cluster.Secret,
            ["WRITE_QUORUM"] = $"{quorum}",
            ["MAX_DELAY_MS"] = "0",
            ["WRITE_TIMEOUT_MS"] = $"{Cluster.WriteTimeoutMs}",
        };
    }

    /// <summary>Why this machine cannot run them; null when it can.</summary>
    public static string? MissingPrerequisite { get; } =
        PrivateNetwork.MissingPrerequisite
        ?? (FakeWallClock.LibraryPath is null ? "It needs Debian's package faketime." : null);

    /// <summary>A node by its name.</summary>
    public NamespaceNode this[string node] => _machines.Single(machine => machine.Name == node);

    /// <summary>Starts the cluster, in which the node named <c>leader</c> leads.</summary>
    /// <param name="output">Gets what the nodes print, at the end; null for nobody.</param>
    /// <param name="quorum">How many followers must confirm a write.</param>
    /// <param name="clocks">Which clocks the test sets, and how far they are ahead.</param>
    public static Task<NamespaceCluster> StartAsync(
        ITestOutputHelper? output, int quorum, params (string Node, TimeSpan Ahead)[] clocks) =>
        StartAsync(output, quorum, NamespaceNode.ThisBuild, clocks);

    /// <summary>The same with the program in a folder.</summary>
    public static async Task<NamespaceCluster> StartAsync(
        ITestOutputHelper? output, int quorum, string program, params (string Node, TimeSpan Ahead)[] clocks)
    {
        var machines = new NamespaceCluster(output, quorum);
        try
        {
            machines._machines.ForEach(machine => machine.ProgramDirectory = program);
            Array.ForEach(clocks, clock => machines[clock.Node].Clock.Set(clock.Ahead));
            await machines._network.StartAsync();
            await machines.StartAsync([.. Cluster.Nodes]);
            await Eventually.IsTrueAsync(
                "the preferred leader to lead",
                async () => await machines.WaitForStableLeaderAsync() == Cluster.Nodes[0]);
            return machines;
        }
        catch
        {
            await machines.DisposeAsync();
            throw;
        }
    }

    /// <summary>
    /// Adds a line to what the test prints, with the seconds since its beginning. The same again is left out.
    /// </summary>
    public void Log(string line)
    {
        lock (_story)
        {
            if (_story.Count == 0 || _story[^1].Line != line)
            {
                _story.Add((_time.Elapsed, line));
            }
        }
    }

    /// <summary>Starts nodes that do not run, and waits until they follow, or lead.</summary>
    /// <returns>Who leads.</returns>
    public async Task<string> StartAsync(params string[] nodes)
    {
        Array.ForEach(nodes, node => this[node].Start(_settings));
        return await WaitForStableLeaderAsync();
    }

    /// <summary>
    /// Stops nodes in good order, and starts them with the program in a folder, while the others go on.
    /// </summary>
    public async Task ReplaceAsync(string program, params string[] nodes)
    {
        Log($"{string.Join(' ', nodes)} go on with {program}");
        await Task.WhenAll(nodes.Select(async node =>
        {
            await this[node].TerminateAsync();
            await this[node].WaitForExitAsync();
            this[node].ProgramDirectory = program;
            this[node].Start(_settings);
        }));
        await WaitForStableLeaderAsync(requireCaughtUp: false);
    }

    /// <summary>Waits until one of all nodes that run leads, and the others follow it.</summary>
    /// <param name="requireCaughtUp">Whether nobody writes: then they must have all that it has.</param>
    /// <returns>Who leads.</returns>
    public async Task<string> WaitForStableLeaderAsync(bool requireCaughtUp = true)
    {
        var running = _machines.Where(machine => machine.IsRunning).Select(machine => machine.Name).ToList();
        var seen = await Eventually.WaitForAsync(
            () => Task.WhenAll(running.Select(GetReplicationAsync)),
            now =>
                now.All(node => node?.Leader is not null && node.Leader == now[0]?.Leader)
                && now.Count(IsFollowed) == 1,
            now => string.Join(
                "; ", now.Select(node => $"{node?.Role} of {node?.Leader} in term {node?.Term}: {node?.Problem}")),
            $"one of {string.Join(' ', running)} to lead the others");
        Log($"{seen[0]!.Leader} leads.");
        return seen[0]!.Leader!;

        bool IsFollowed(ReplicationResponse? node) =>
            node?.Followers?.Count(follower =>
                follower.State == "healthy" && (follower.LagEntries == 0 || !requireCaughtUp)) == running.Count - 1;
    }

    /// <summary>Kills nodes, as nearly at once as can be.</summary>
    public async Task KillAsync(params string[] nodes)
    {
        Log($"kill -9 {string.Join(' ', nodes)}");
        Array.ForEach(nodes, node => this[node].Kill());
        await Task.WhenAll(nodes.Select(node => this[node].WaitForExitAsync()));
    }

    /// <summary>Stops every packet between two groups of nodes.</summary>
    public async Task PartitionAsync(PartitionMode how, string[] some, string[] others)
    {
        await _network.PartitionAsync(how, [.. some.Select(IndexOf)], [.. others.Select(IndexOf)]);
        Log($"{how}: what {string.Join(' ', some)} and {string.Join(' ', others)} send each other");
    }

    /// <summary>Puts the nodes far from one another. Whoever asks them here is near to all.</summary>
    /// <param name="distance">
    /// Between two of them, which are counted from 0. Asked for each packet, so it may change.
    /// </param>
    public async Task EmulateLinksAsync(Func<int, int, LinkProperties> distance) =>
        _links = await LinkEmulator.StartAsync(_network, distance);

    /// <summary>Lets all packets pass, and waits until all follow one leader.</summary>
    /// <returns>Who leads.</returns>
    public async Task<string> HealAsync()
    {
        await _network.HealAsync();
        Log("The network is whole.");
        return await WaitForStableLeaderAsync();
    }

    /// <inheritdoc />
    public Uri GetHttpAddress(string node) => this[node].Url;

    /// <inheritdoc />
    public HttpClient CreateClient(TimeSpan limit) =>
        new(new SocketsHttpHandler { UseProxy = false }) { Timeout = limit };

    /// <inheritdoc />
    public Task<RedisClient> ConnectRedisAsync(string node) =>
        RedisClient.ConnectAsync(NamespaceNode.RedisPort, address: IPAddress.Parse(this[node].Url.Host));

    /// <summary>Writes over HTTP.</summary>
    /// <exception cref="HttpRequestException">There was no answer.</exception>
    public async Task<WriteResponse> WriteAsync(
        string node, string key, string value, CancellationToken cancellationToken = default)
    {
        using var response =
            await _client.PostAsJsonAsync(new Uri(this[node].Url, "/keys"), new { key, value }, cancellationToken);
        return (await response.Content.ReadFromJsonAsync<WriteResponse>(Json, cancellationToken))! with
        {
            Code = response.StatusCode
        };
    }

    /// <summary>Sets W, on the leader.</summary>
    public async Task SetQuorumAsync(string leader, int quorum) =>
        (await _client.PostAsJsonAsync(new Uri(this[leader].Url, "/config/quorum"), new { quorum }))
            .EnsureSuccessStatusCode();

    /// <summary>Has another node lead, as a person would, and waits until it does.</summary>
    public async Task TransferLeadershipAsync(string leader, string to)
    {
        using var request = new HttpRequestMessage(HttpMethod.Post, new Uri(this[leader].Url, $"/admin/handover/{to}"));
        request.Headers.Authorization = new AuthenticationHeaderValue("Bearer", Cluster.Secret);
        using var response = await _client.SendAsync(request);
        response.EnsureSuccessStatusCode();
        Log($"{to} leads now.");
    }

    /// <summary>All that a node shows.</summary>
    public async Task<StateResponse> GetStateAsync(string node) => (await Eventually.WaitForAsync(
        () => GetAsync<StateResponse>(node, "/state"),
        state => state is not null,
        _ => "no answer",
        $"the state of {node}"))!;

    /// <summary>Waits until all six hold the same, with the elements of collections.</summary>
    public Task WaitForConvergenceAsync() => Eventually.WaitForAsync(
        () => Task.WhenAll(
            _machines.Select(machine => _client.GetStringAsync(new Uri(machine.Url, "/replication/digest")))),
        digests => digests.Distinct().Count() == 1, digests => string.Join(", ", digests), "equal digests");

    /// <summary>Who a node says that it is; null when it does not answer.</summary>
    public Task<ReplicationResponse?> GetReplicationAsync(string node) =>
        GetAsync<ReplicationResponse>(node, "/replication");

    /// <summary>Sends a Redis command on a connection of its own.</summary>
    /// <returns>
    /// The reply as it comes: <c>+OK</c>, <c>:60</c>, <c>$-1</c> for nothing; a value's text; the first part of a list.
    /// </returns>
    public async Task<string> SendAsync(string node, string command)
    {
        using var limit = new CancellationTokenSource(ReplyLimit);
        using var client = new TcpClient();
        try
        {
            await client.ConnectAsync(IPAddress.Parse(this[node].Url.Host), NamespaceNode.RedisPort, limit.Token);
            await client.GetStream().WriteAsync(Encoding.ASCII.GetBytes($"{command}\r\n"), limit.Token);
            using var reader = new StreamReader(client.GetStream());
            var line = await reader.ReadLineAsync(limit.Token);
            while (line is ['$' or '*', not '-', ..])
            {
                line = await reader.ReadLineAsync(limit.Token); // That was a length.
            }

            return line ?? "no reply";
        }
        catch (Exception e) when (NetworkFailure.Matches(e))
        {
            return "no reply";
        }
    }

    /// <summary>Sends a Redis command to each of some nodes, one after another.</summary>
    /// <returns>For each, its name and the reply.</returns>
    public async Task<IReadOnlyList<string>> SendToEachAsync(IEnumerable<string> nodes, string command)
    {
        var replies = new List<string>();
        foreach (var node in nodes)
        {
            replies.Add($"{node}: {await SendAsync(node, command)}");
        }

        Log($"{command}: {string.Join(", ", replies)}");
        return replies;
    }

    /// <summary>Ends all, and leaves nothing behind.</summary>
    public async ValueTask DisposeAsync()
    {
        _machines.ForEach(machine => machine.Kill());
        await Task.WhenAll(_machines.Select(machine => machine.WaitForExitAsync()));
        _links?.Dispose();
        await _network.DisposeAsync();
        _client.Dispose();
        _folder.Delete(recursive: true);
        FakeWallClock.CleanUp();
        lock (_story)
        {
            _story.ForEach(said => _output?.WriteLine($"{said.At.TotalSeconds,6:0.00} {said.Line}"));
        }
    }

    private int IndexOf(string node) => _machines.IndexOf(this[node]);

    private async Task<T?> GetAsync<T>(string node, string path)
        where T : class
    {
        using var limit = new CancellationTokenSource(ReplyLimit);
        try
        {
            return await _client.GetFromJsonAsync<T>(new Uri(this[node].Url, path), Json, limit.Token);
        }
        catch (Exception e) when (NetworkFailure.Matches(e))
        {
            return null;
        }
    }
}
