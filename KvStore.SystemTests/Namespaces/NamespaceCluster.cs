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
/// Six node processes, each in its own network namespace and with its own wall clock.
/// </summary>
internal sealed class NamespaceCluster : IClusterEndpoints, IAsyncDisposable
{
    private static readonly JsonSerializerOptions Json =
        new() { PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower };
    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(5);

    private readonly PrivateNetwork _network = new(Cluster.Nodes.Count);
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kvstore-namespaces-");
    private readonly HttpClient _client = new(new SocketsHttpHandler { UseProxy = false });
    private readonly Stopwatch _clock = Stopwatch.StartNew();
    private readonly List<(TimeSpan At, string Line)> _log = [];
    private readonly ITestOutputHelper? _output;
    private readonly Dictionary<string, string> _settings;
    private readonly List<NamespaceNode> _nodes;
    private LinkEmulator? _emulator;

    private NamespaceCluster(ITestOutputHelper? output, int quorum)
    {
        _output = output;
        _nodes = [.. Cluster.Nodes.Select((name, i) =>
            new NamespaceNode(
                name,
                _network.GetAddress(i),
                _network.GetCommandPrefix(i),
                Path.Combine(_folder.FullName, name),
                Log))];
        _settings = new()
        {
            ["NODES"] = string.Join(',', _nodes.Select(member => $"{member.Name}={member.Url}")),
            ["CLUSTER_SECRET"] = Cluster.Secret,
            ["WRITE_QUORUM"] = $"{quorum}",
            ["MAX_DELAY_MS"] = "0",
            ["ALLOW_FLUSH"] = "true",
            ["WRITE_TIMEOUT_MS"] = $"{Cluster.WriteTimeoutMs}",
        };
    }

    /// <summary>Returns a node by its ID.</summary>
    public NamespaceNode this[string node] => _nodes.Single(member => member.Name == node);

    /// <summary>Starts a cluster of this build, and waits until the preferred leader leads.</summary>
    /// <param name="output">Receives the log when the cluster is disposed; null to discard it.</param>
    /// <param name="quorum">The write quorum.</param>
    /// <param name="clocks">The nodes that get a fake wall clock, with its initial offset.</param>
    public static Task<NamespaceCluster> StartAsync(
        ITestOutputHelper? output, int quorum, params (string Node, TimeSpan Offset)[] clocks) =>
        StartAsync(output, quorum, NamespaceNode.ThisBuild, clocks);

    /// <summary>Starts a cluster of the build in a directory, and waits until the preferred leader leads.</summary>
    public static async Task<NamespaceCluster> StartAsync(
        ITestOutputHelper? output, int quorum, string programDirectory, params (string Node, TimeSpan Offset)[] clocks)
    {
        var cluster = new NamespaceCluster(output, quorum);
        try
        {
            cluster._nodes.ForEach(member => member.ProgramDirectory = programDirectory);
            Array.ForEach(clocks, clock => cluster[clock.Node].Clock.Set(clock.Offset));
            await cluster._network.StartAsync();
            await cluster.StartAsync([.. Cluster.Nodes]);
            await Eventually.IsTrueAsync(
                "the preferred leader to lead",
                async () => await cluster.WaitForStableLeaderAsync() == Cluster.Nodes[0]);
            return cluster;
        }
        catch
        {
            await cluster.DisposeAsync();
            throw;
        }
    }

    /// <summary>
    /// Adds a timestamped line to the test's output, unless it repeats the previous line.
    /// </summary>
    public void Log(string line)
    {
        lock (_log)
        {
            if (_log.Count == 0 || _log[^1].Line != line)
            {
                _log.Add((_clock.Elapsed, line));
            }
        }
    }

    /// <summary>Returns whether a line of the test's output, which includes the nodes' logs, contains a text.</summary>
    public bool HasLogged(string text)
    {
        lock (_log)
        {
            return _log.Exists(entry => entry.Line.Contains(text, StringComparison.Ordinal));
        }
    }

    /// <summary>Starts stopped nodes, and waits for a stable leader.</summary>
    /// <returns>The leader's ID.</returns>
    public async Task<string> StartAsync(params string[] nodes)
    {
        Array.ForEach(nodes, node => this[node].Start(_settings));
        return await WaitForStableLeaderAsync();
    }

    /// <summary>
    /// Stops nodes gracefully, restarts them from another build, and waits for a stable leader.
    /// </summary>
    public async Task ReplaceAsync(string programDirectory, params string[] nodes)
    {
        Log($"Restarting {string.Join(' ', nodes)} from {programDirectory}");
        await Task.WhenAll(nodes.Select(async node =>
        {
            await this[node].TerminateAsync();
            await this[node].WaitForExitAsync();
            this[node].ProgramDirectory = programDirectory;
            this[node].Start(_settings);
        }));
        await WaitForStableLeaderAsync(requireCaughtUp: false);
    }

    /// <summary>Restarts a node with an empty data directory, and with <c>JOIN</c> in place of <c>NODES</c>.</summary>
    public async Task RestartAsNewNodeAsync(string node, string member)
    {
        await KillAsync(node);
        Directory.Delete(Path.Combine(_folder.FullName, node), recursive: true);
        var settings = new Dictionary<string, string>(_settings) { ["JOIN"] = $"{this[member].Url}" };
        settings.Remove("NODES");
        this[node].Start(settings);
    }

    /// <summary>Waits until the running nodes agree on a leader that reports them all healthy.</summary>
    /// <param name="requireCaughtUp">Whether the followers must have no lag. Pass false while clients write.</param>
    /// <returns>The leader's ID.</returns>
    public async Task<string> WaitForStableLeaderAsync(bool requireCaughtUp = true)
    {
        var running = _nodes.Where(member => member.IsRunning).Select(member => member.Name).ToList();
        var stable = await Eventually.WaitForAsync(
            () => Task.WhenAll(running.Select(GetReplicationAsync)),
            reports => ReplicationResponse.HasStableLeader(reports, requireCaughtUp),
            reports => string.Join(
                "; ", reports.Select(node => $"{node?.Role} of {node?.Leader} in term {node?.Term}: {node?.Problem}")),
            $"a stable leader among {string.Join(' ', running)}");
        Log($"{stable[0]!.Leader} leads.");
        return stable[0]!.Leader!;
    }

    /// <summary>Kills nodes with SIGKILL, as simultaneously as possible.</summary>
    public async Task KillAsync(params string[] nodes)
    {
        Log($"kill -9 {string.Join(' ', nodes)}");
        Array.ForEach(nodes, node => this[node].Kill());
        await Task.WhenAll(nodes.Select(node => this[node].WaitForExitAsync()));
    }

    /// <summary>Blocks all traffic between two groups of nodes.</summary>
    public async Task PartitionAsync(PartitionMode mode, string[] left, string[] right)
    {
        await _network.PartitionAsync(mode, [.. left.Select(IndexOf)], [.. right.Select(IndexOf)]);
        Log($"Partition ({mode}): {string.Join(' ', left)} | {string.Join(' ', right)}");
    }

    /// <summary>Starts a <see cref="LinkEmulator"/> between the nodes. Client traffic is unaffected.</summary>
    /// <param name="getLink">
    /// Returns the link between two nodes, by index. It is called for each packet, so its result may change.
    /// </param>
    public async Task EmulateLinksAsync(Func<int, int, LinkProperties> getLink) =>
        _emulator = await LinkEmulator.StartAsync(_network, getLink);

    /// <summary>Removes all partitions, and waits for a stable leader.</summary>
    /// <returns>The leader's ID.</returns>
    public async Task<string> HealAsync()
    {
        await _network.HealAsync();
        Log("The partition is healed.");
        return await WaitForStableLeaderAsync();
    }

    /// <inheritdoc />
    public Uri GetHttpAddress(string node) => this[node].Url;

    /// <inheritdoc />
    public HttpClient CreateClient(TimeSpan timeout) =>
        new(new SocketsHttpHandler { UseProxy = false }) { Timeout = timeout };

    /// <inheritdoc />
    public Task<RedisClient> ConnectRedisAsync(string node) =>
        RedisClient.ConnectAsync(NamespaceNode.RedisPort, address: IPAddress.Parse(this[node].Url.Host));

    /// <summary>Writes over HTTP.</summary>
    /// <exception cref="HttpRequestException">No response arrived.</exception>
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

    /// <summary>Changes the write quorum.</summary>
    public async Task SetQuorumAsync(string leader, int quorum) =>
        (await _client.PostAsJsonAsync(new Uri(this[leader].Url, "/config/quorum"), new { quorum }))
            .EnsureSuccessStatusCode();

    /// <summary>Transfers leadership through the administration API.</summary>
    public async Task TransferLeadershipAsync(string leader, string to)
    {
        using var request = new HttpRequestMessage(HttpMethod.Post, new Uri(this[leader].Url, $"/admin/handover/{to}"));
        request.Headers.Authorization = new AuthenticationHeaderValue("Bearer", Cluster.Secret);
        using var response = await _client.SendAsync(request);
        response.EnsureSuccessStatusCode();
        Log($"{to} leads now.");
    }

    /// <summary>Returns a node's visible keys and values.</summary>
    public async Task<StateResponse> GetStateAsync(string node) => (await Eventually.WaitForAsync(
        () => GetAsync<StateResponse>(node, "/state"),
        state => state is not null,
        _ => "no response",
        $"the state of {node}"))!;

    /// <summary>Waits until all six nodes have the same state digest, which covers collection elements too.</summary>
    public Task WaitForConvergenceAsync() => Eventually.WaitForAsync(
        () => Task.WhenAll(
            _nodes.Select(member => _client.GetStringAsync(new Uri(member.Url, "/replication/digest")))),
        digests => digests.Distinct().Count() == 1,
        digests => string.Join(", ", digests),
        "equal digests");

    /// <summary>Returns a node's replication status, or null if it does not respond.</summary>
    public Task<ReplicationResponse?> GetReplicationAsync(string node) =>
        GetAsync<ReplicationResponse>(node, "/replication");

    /// <summary>Sends a Redis command on a new connection.</summary>
    /// <returns>
    /// The raw reply (<c>+OK</c>, <c>:60</c>, <c>$-1</c>), the text of a bulk string, or the first element of an array.
    /// </returns>
    public async Task<string> SendAsync(string node, string command)
    {
        using var timeout = new CancellationTokenSource(RequestTimeout);
        using var client = new TcpClient();
        try
        {
            await client.ConnectAsync(IPAddress.Parse(this[node].Url.Host), NamespaceNode.RedisPort, timeout.Token);
            await client.GetStream().WriteAsync(Encoding.ASCII.GetBytes($"{command}\r\n"), timeout.Token);
            using var reader = new StreamReader(client.GetStream());
            var line = await reader.ReadLineAsync(timeout.Token);
            while (line is ['$' or '*', not '-', ..])
            {
                line = await reader.ReadLineAsync(timeout.Token); // Skip the length header.
            }

            return line ?? "no reply";
        }
        catch (Exception e) when (NetworkFailure.Matches(e))
        {
            return "no reply";
        }
    }

    /// <summary>Sends a Redis command to several nodes, one after another.</summary>
    /// <returns>One line per node, in the form <c>node: reply</c>.</returns>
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

    /// <summary>Kills the nodes, removes their network and data, and writes the log.</summary>
    public async ValueTask DisposeAsync()
    {
        _nodes.ForEach(member => member.Kill());
        await Task.WhenAll(_nodes.Select(member => member.WaitForExitAsync()));
        _emulator?.Dispose();
        await _network.DisposeAsync();
        _client.Dispose();
        _folder.Delete(recursive: true);
        FakeWallClock.CleanUp();
        lock (_log)
        {
            _log.ForEach(entry => _output?.WriteLine($"{entry.At.TotalSeconds,6:0.00} {entry.Line}"));
        }
    }

    private int IndexOf(string node) => _nodes.IndexOf(this[node]);

    private async Task<T?> GetAsync<T>(string node, string path)
        where T : class
    {
        using var timeout = new CancellationTokenSource(RequestTimeout);
        try
        {
            return await _client.GetFromJsonAsync<T>(new Uri(this[node].Url, path), Json, timeout.Token);
        }
        catch (Exception e) when (NetworkFailure.Matches(e))
        {
            return null;
        }
    }
}
