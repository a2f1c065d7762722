using System.Collections.Concurrent;
using KvStore.SystemTests.Namespaces;
using KvStore.Tests.Api;
using KvStore.Tests.Integration;
using KvStore.Tests.Redis;
using KvStore.Tests.Storage;
using Xunit.Abstractions;

namespace KvStore.SystemTests;

/// <summary>Node processes that nothing restarts, each optionally on a small disk of its own.</summary>
internal sealed class ProcessCluster(int size, ITestOutputHelper output) : IClusterEndpoints, IAsyncDisposable
{
    private const int ValueBytes = 100_000;

    private static readonly TimeSpan CommandTimeout = TimeSpan.FromSeconds(30);

    private readonly TemporaryFolder _folder = new();
    private readonly ConcurrentQueue<string> _log = [];
    private readonly List<string> _mountPoints = [];

    /// <summary>The original nodes, of which the first is the preferred leader, and then those created later.</summary>
    public IReadOnlyList<ProcessNode> Nodes
    {
        get => field ??=
        [
            .. Enumerable.Range(0, size)
                .Select(number => number == 0 ? "leader" : $"follower{number}")
                .Select(id => new ProcessNode(id, Path.Combine(_folder.Path, id))),
        ];
        private set;
    }

    /// <inheritdoc />
    public IReadOnlyList<string> NodeIds => [.. Nodes.Select(node => node.Id)];

    /// <summary>Further environment variables of all nodes.</summary>
    public Dictionary<string, string> Settings { get; } = [];

    /// <summary>The value of every key that has been acknowledged to <see cref="WriteAsync"/>.</summary>
    public Dictionary<string, string> Written { get; } = [];

    /// <summary>Returns a node by its ID.</summary>
    public ProcessNode this[string id] => Nodes.Single(node => node.Id == id);

    /// <inheritdoc />
    public Uri GetHttpAddress(string node) => new(this[node].Url);

    /// <inheritdoc />
    public HttpClient CreateClient(TimeSpan timeout) =>
        new(new SocketsHttpHandler { UseProxy = false }) { Timeout = timeout };

    /// <inheritdoc />
    public Task<RedisClient> ConnectRedisAsync(string node) => RedisClient.ConnectAsync(this[node].RedisPort);

    /// <summary>Creates a node at a new address, which will start with <c>JOIN</c> in place of <c>NODES</c>.</summary>
    public ProcessNode CreateJoiningNode(string id, ProcessNode member)
    {
        var node = new ProcessNode(id, Path.Combine(_folder.Path, id)) { JoinUrl = member.Url };
        Nodes = [.. Nodes, node];
        return node;
    }

    /// <summary>Adds a line to the nodes' log, which becomes the test's output.</summary>
    public void Log(string line) => _log.Enqueue($"== {line}");

    /// <summary>Mounts a tmpfs as each node's data directory. This needs root.</summary>
    public async Task MountDisksAsync(int megabytes)
    {
        foreach (var node in Nodes)
        {
            Directory.CreateDirectory(node.DataDirectory);
            string[] arguments = ["-t", "tmpfs", "-o", $"size={megabytes}m", "kvstore-tests", node.DataDirectory];
            (await ChildProcess.RunAsync("mount", arguments, CommandTimeout)).EnsureSuccess();
            _mountPoints.Add(node.DataDirectory);
        }
    }

    /// <summary>Starts the process of a node.</summary>
    public void Start(ProcessNode node)
    {
        var originalNodes = string.Join(',', Nodes.Take(size).Select(other => $"{other.Id}={other.Url}"));
        var start = new ProcessStartInfo("dotnet", [Path.Combine(NamespaceNode.ThisBuild, "KvStore.Node.dll")])
        {
            RedirectStandardOutput = true,
            RedirectStandardError = true,
            Environment =
            {
                ["NODE_ID"] = node.Id,
                [node.JoinUrl is null ? "NODES" : "JOIN"] = node.JoinUrl ?? originalNodes,
                ["DATA_DIR"] = node.DataDirectory,
                ["ASPNETCORE_URLS"] = node.Url,
                ["REDIS_PORT"] = $"{node.RedisPort}",
                ["WRITE_QUORUM"] = "1",
                ["MAX_DELAY_MS"] = "0",
            },
        };
        foreach (var (name, value) in Settings)
        {
            start.Environment[name] = value;
        }

        node.Process = Process.Start(start)!;
        node.Process.OutputDataReceived += (_, line) => _log.Enqueue($"{node.Id} | {line.Data}");
        node.Process.ErrorDataReceived += (_, line) => _log.Enqueue($"{node.Id} | {line.Data}");
        node.Process.BeginOutputReadLine();
        node.Process.BeginErrorReadLine();
    }

    /// <summary>Starts the nodes that are down, and waits until the cluster is healthy.</summary>
    public async Task StartAsync()
    {
        Nodes.Where(node => node.Process is null).ToList().ForEach(Start);
        await WaitUntilHealthyAsync();
    }

    /// <summary>Waits until the first node leads, and all nodes are healthy voters with the same applied log.</summary>
    public async Task WaitUntilHealthyAsync()
    {
        var status = await Nodes[0].WaitForStatusAsync(
            "to lead healthy followers",
            status => status.GetString("role") == "leader"
                && status.GetArray("followers").All(follower => follower.GetString("state") == "healthy"));
        foreach (var node in Nodes)
        {
            await node.WaitForStatusAsync(
                "to be healthy",
                other => !other.HasProperty("problem")
                    && other.GetInt64("applied_index") >= status.GetInt64("last_index"));
        }
    }

    /// <summary>Writes new keys with incompressible values of 100 kB to whichever node leads.</summary>
    public async Task WriteAsync(int keyCount)
    {
        for (var i = 0; i < keyCount; i++)
        {
            var key = $"key{Written.Count:0000}";
            var value = new Random(Written.Count).GetHexString(ValueBytes);
            await Eventually.IsTrueAsync($"a write of {key}", () => TryWriteAsync(key, value));
            Written[key] = value;
        }
    }

    /// <summary>Offers a write to each node in turn, and returns whether one has committed it.</summary>
    public async Task<bool> TryWriteAsync(string key, string value)
    {
        foreach (var node in Nodes)
        {
            if (await node.ExecuteAsync($"SET {key} {value}") == "+OK")
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>Checks that a node returns every value in <see cref="Written"/>.</summary>
    public async Task AssertHasAllValuesAsync(ProcessNode node)
    {
        foreach (var (key, value) in Written)
        {
            Assert.True(value == await node.Http.GetValueAsync(key), $"{key} has the wrong value on {node.Id}.");
        }
    }

    public async ValueTask DisposeAsync()
    {
        foreach (var node in Nodes)
        {
            await node.KillAsync();
            node.Http.Dispose();
        }

        foreach (var mountPoint in _mountPoints)
        {
            await ChildProcess.RunAsync("umount", ["--lazy", mountPoint], CommandTimeout);
        }

        output.WriteLine(string.Join('\n', _log));
        _folder.Dispose();
    }
}
