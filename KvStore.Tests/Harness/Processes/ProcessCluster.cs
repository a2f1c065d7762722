using System.Reflection;

namespace KvStore.Tests.Harness;

/// <summary>
/// A cluster of node processes that nothing restarts but the test. By default there are six of this build, which
/// connect directly, with a write quorum of 1, a cluster secret and <c>FLUSHALL</c> enabled.
/// </summary>
internal sealed class ProcessCluster : Cluster<ProcessNode>, IAsyncDisposable
{
    private const int ValueBytes = 100_000;

    private readonly TemporaryFolder _folder = new();
    private readonly ITestOutputHelper? _output;
    private readonly Dictionary<string, SmallDisk> _disks = [];
    private IReadOnlyList<ProcessNode>? _nodes;
    private Task? _networkStarted;

    /// <param name="output">Receives the log when the cluster is disposed; null to discard it.</param>
    public ProcessCluster(ITestOutputHelper? output)
    {
        _output = output;
        Secret = "the-secret-of-the-process-cluster";
    }

    /// <summary>
    /// The directory of this build's published programs. They are precompiled (ReadyToRun), so they start quickly.
    /// </summary>
    public static string ThisBuild { get; } =
        typeof(Projects.KvStore_AppHost).Assembly.GetCustomAttributes<AssemblyMetadataAttribute>()
            .Single(metadata => metadata.Key == "KvStorePrograms").Value!;

    /// <summary>The number of initial nodes.</summary>
    public int Size { get; init; } = 6;

    /// <summary>The initial <c>WRITE_QUORUM</c>; null for the node's default.</summary>
    public int? WriteQuorum { get; init; } = 1;

    /// <summary>The <c>WRITE_TIMEOUT_MS</c>; null for the node's default.</summary>
    public int? WriteTimeoutMs { get; init; }

    /// <summary>The initial <see cref="ProcessNode.Build"/> of every node.</summary>
    public string Build { get; init; } = ThisBuild;

    public Network Network { get; init; } = new();

    /// <summary>Makes peer and client connections use TLS. The cluster disposes the authority.</summary>
    public TestCertificateAuthority? Certificates { get; init; }

    /// <summary>Further environment variables, such as <c>BACKUP_URL</c>, for the nodes that start later.</summary>
    public Dictionary<string, string> Settings { get; init; } = [];

    /// <summary>All nodes, whether or not they are running or are members.</summary>
    public override IReadOnlyList<ProcessNode> Nodes => _nodes ??= [.. GetInitialIds(Size).Select(CreateNode)];

    /// <summary>The console output of all nodes.</summary>
    public ClusterLog Log { get; } = new();

    /// <summary>The value of every key that has been acknowledged to <see cref="WriteAsync"/>.</summary>
    public Dictionary<string, string> Written { get; } = [];

    /// <summary>The environment variables with which the <c>kvstore</c> tool finds the nodes and backups.</summary>
    public Dictionary<string, string> ToolVariables =>
        new(Settings) { ["NODES"] = FormatNodes(node => node.Url), ["CLUSTER_SECRET"] = Secret };

    /// <summary>Starts the nodes that are down, and waits until the cluster is healthy.</summary>
    public async Task StartAsync()
    {
        await (_networkStarted ??= Network.StartAsync(Nodes));
        Start(Nodes.Where(node => node.ProcessId is null));
        await WaitUntilHealthyAsync();
    }

    /// <summary>Starts nodes that are down, and does not wait for them.</summary>
    public void Start(params IEnumerable<ProcessNode> nodes)
    {
        foreach (var node in nodes)
        {
            var defaults = new Dictionary<string, string>
            {
                ["NODES"] = node.JoinUrl is null ? FormatNodes(peer => Network.GetPeerUrl(node, peer)) : "",
                ["JOIN"] = node.JoinUrl ?? "",
                ["CLUSTER_SECRET"] = Secret,
                ["WRITE_QUORUM"] = $"{WriteQuorum}",
                ["WRITE_TIMEOUT_MS"] = $"{WriteTimeoutMs}",
                ["MAX_DELAY_MS"] = "0",
                ["ALLOW_FLUSH"] = "true",
            };
            var memberHost = new Uri(Network.GetMemberUrl(node)).Host;
            var tls = Certificates?.IssueNodeSettings(node.Address.Host, hostName: memberHost) ?? [];
            node.Launch(
                Network.GetCommandPrefix(Nodes.ToList().IndexOf(node)),
                [.. defaults, .. tls, .. Network.GetVariables(node), .. Settings]);
        }
    }

    /// <summary>Starts nodes that are down, and waits until each responds.</summary>
    public Task StartAndWaitAsync(params IReadOnlyList<ProcessNode> nodes)
    {
        Start(nodes);
        return Task.WhenAll(nodes.Select(node => node.WaitUntilAliveAsync()));
    }

    /// <summary>Starts a local proxy without TLS, and waits until it is ready. The caller disposes it.</summary>
    /// <param name="build">The proxy's release; null for <see cref="Build"/>.</param>
    /// <param name="settings">Further environment variables.</param>
    public async Task<ProcessNode> StartProxyAsync(string? build = null, Dictionary<string, string>? settings = null)
    {
        const string Id = "primary";
        var address = new Uri($"http://127.0.0.1:{FreePort.Next()}");
        var proxy = new ProcessNode(Id, address, tls: null, Path.Combine(_folder.Path, Id), Log)
        {
            Build = build ?? Build,
            Arguments = ["proxy"],
        };
        try
        {
            proxy.Launch(commandPrefix: [], ToolVariables.Concat(settings ?? []));
            await proxy.GetJsonAsync("/ready");
            return proxy;
        }
        catch
        {
            await proxy.DisposeAsync();
            throw;
        }
    }

    /// <summary>Creates a node at a new address, which will start with <c>JOIN</c> in place of <c>NODES</c>.</summary>
    public ProcessNode CreateJoiningNode(string id, NodeEndpoint via)
    {
        var node = CreateNode(id, Nodes.Count);
        node.JoinUrl = via.Url;
        _nodes = [.. Nodes, node];
        return node;
    }

    /// <summary>Returns a random node, which may be down, or not a member.</summary>
    public ProcessNode PickNode(Random random)
    {
        var nodes = Nodes;
        return nodes[random.Next(nodes.Count)];
    }

    /// <summary>Mounts a small disk, before the nodes start.</summary>
    /// <param name="node">The node that gets the disk; null for one that all nodes share.</param>
    public Task MountDiskAsync(int megabytes, ProcessNode? node = null)
    {
        var disk = new SmallDisk(GetMountPoint(node), megabytes);
        _disks.Add(GetMountPoint(node), disk);
        return disk.MountAsync();
    }

    /// <summary>Gives each node a small disk of its own, before the nodes start.</summary>
    public Task MountDisksAsync(int megabytes) => Task.WhenAll(Nodes.Select(node => MountDiskAsync(megabytes, node)));

    /// <summary>Returns the disk that <see cref="MountDiskAsync"/> has mounted for the same argument.</summary>
    public SmallDisk GetDisk(ProcessNode? node = null) => _disks[GetMountPoint(node)];

    /// <summary>Ends all disk, clock and network faults, and resumes or starts every node.</summary>
    public async Task HealAsync()
    {
        Log.Add("== Healing all faults");
        await Task.WhenAll(Nodes.Select(node => node.RestoreDiskSpeedAsync()));
        await Task.WhenAll(_disks.Values.Select(disk => disk.FreeAsync()));

        // Reset the clocks before starting nodes: after a full outage, cluster time resumes from most nodes' clocks.
        foreach (var node in Nodes.Where(node => node.Clock.IsFake))
        {
            node.Clock.Set(TimeSpan.Zero);
        }

        await Network.HealAsync();
        var paused = Nodes.Where(node => node is { IsRunning: false, ProcessId: not null });
        await Task.WhenAll(paused.Select(node => node.ResumeAsync()));
        await StartAndWaitAsync([.. Nodes.Where(node => node.ProcessId is null)]);
    }

    /// <summary>Also waits until no node reports a problem, and all have applied the leader's log.</summary>
    public override async Task WaitUntilHealthyAsync()
    {
        await base.WaitUntilHealthyAsync();
        var lastIndex = await GetLastIndexAsync();
        await Task.WhenAll(RunningNodes.Select(node => node.WaitForStatusAsync(
            "to be healthy",
            status => !status.HasProperty("problem") && status.GetInt64("applied_index") >= lastIndex)));
    }

    /// <summary>Writes new keys with incompressible values of 100 kB to whichever node leads.</summary>
    public async Task WriteAsync(int keyCount)
    {
        for (var i = 0; i < keyCount; i++)
        {
            await WriteAsync($"key{Written.Count:0000}", new Random(Written.Count).GetHexString(ValueBytes));
        }
    }

    /// <summary>Offers a write to each node in turn, until one has committed it.</summary>
    public async Task WriteAsync(string key, string value)
    {
        await Eventually.IsTrueAsync($"a write of {key}", async () =>
        {
            foreach (var node in Nodes)
            {
                if (await node.ExecuteAsync($"SET {key} {value}") == "+OK")
                {
                    return true;
                }
            }

            return false;
        });
        Written[key] = value;
    }

    /// <summary>Checks that a node returns every value in <see cref="Written"/>.</summary>
    public async Task AssertHasAllValuesAsync(ProcessNode node)
    {
        foreach (var (key, value) in Written)
        {
            Assert.True(value == await node.Client.GetValueAsync(key), $"{key} has the wrong value on {node.Id}.");
        }
    }

    /// <summary>Kills the nodes, removes their network and data, and writes the log.</summary>
    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(Nodes.Select(node => node.DisposeAsync().AsTask()));
        if (_output is not null)
        {
            Log.MoveTo(_output);
        }

        await Network.StopAsync();
        await Task.WhenAll(_disks.Values.Select(disk => disk.UnmountAsync()));
        Certificates?.Dispose();
        _folder.Dispose();
    }

    private string GetMountPoint(ProcessNode? node) => node?.DataDirectory ?? _folder.Path;

    private string FormatNodes(Func<ProcessNode, string> getUrl) =>
        string.Join(',', Nodes.Take(Size).Select(node => $"{node.Id}={getUrl(node)}"));

    private ProcessNode CreateNode(string id, int host)
    {
        var scheme = Certificates is null ? Uri.UriSchemeHttp : Uri.UriSchemeHttps;
        var address = new Uri($"{scheme}://{Network.GetAddress(host)}:{FreePort.Next()}");
        var tls = Certificates?.CreateClientOptions(address.Host);
        var dataDirectory = Path.Combine(_folder.Path, id);
        return new ProcessNode(id, address, tls, dataDirectory, Log) { Build = Build, IsRunning = false };
    }
}
