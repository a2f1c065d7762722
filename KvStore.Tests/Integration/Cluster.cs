using KvStore.Tests.Telemetry;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace KvStore.Tests.Integration;

/// <summary>
/// The AppHost's cluster, six real processes with data in a temporary folder. Several tests share one; before each it
/// is brought back to six running nodes, quorum 3 and no lag.
/// </summary>
public sealed partial class Cluster : IAsyncDisposable
{
    public static readonly TimeSpan Deadline = TimeSpan.FromSeconds(90);

    public static readonly IReadOnlyList<string> Nodes =
        ["leader", "follower1", "follower2", "follower3", "follower4", "follower5"];

    /// <summary>Who led when it was last looked at.</summary>
    public string Leader { get; private set; } = Nodes[0];

    /// <summary>The others.</summary>
    public IReadOnlyList<string> Followers => [.. Nodes.Where(node => node != Leader)];

    /// <summary>How long a write waits for its quorum.</summary>
    public const int WriteTimeoutMs = 2500;

    /// <summary>What the nodes share.</summary>
    public const string Secret = "a-secret-of-the-tests-that-is-long-enough";

    private readonly string _dataPath;
    private readonly Dictionary<(string From, string To), TcpLink> _links = [];
    private readonly HashSet<string> _down = [];
    private DistributedApplication? _app;
    private OtlpReceiver? _telemetry;

    private Cluster()
    {
        _dataPath = Directory.CreateTempSubdirectory("kvstore-integration-").FullName;
        _client = CreateClient(TimeSpan.FromSeconds(60));
    }

    /// <summary>What the nodes printed.</summary>
    internal ClusterLog Log { get; } = new();

    /// <summary>Set while nodes may be in a state that <see cref="ResetAsync"/> does not mend.</summary>
    public bool NeedsReplacement { get; set; }

    /// <summary>What the nodes say over OTLP.</summary>
    internal OtlpReceiver Telemetry =>
        _telemetry ?? throw new InvalidOperationException("The cluster has not been started.");

    private DistributedApplication App =>
        _app ?? throw new InvalidOperationException("The cluster has not been started.");

    /// <summary>Starts the six nodes, and returns when each is healthy.</summary>
    internal static async Task<Cluster> StartAsync()
    {
        var cluster = new Cluster();
        try
        {
            await cluster.StartNodesAsync();
            return cluster;
        }
        catch (Exception e)
        {
            var log = string.Join(Environment.NewLine, cluster.Log.Since(0));
            await cluster.DisposeAsync();
            throw new InvalidOperationException(
                $"The cluster does not start. The nodes said:{Environment.NewLine}{log}", e);
        }
    }

    /// <summary>
    /// Ends every fault that an earlier test left, sets quorum 3 and no lag, and waits until all follow the first node.
    /// </summary>
    public async Task ResetAsync()
    {
        await HealAsync();
        await RestorePreferredLeaderAsync(); // Else it would take over in the middle of the test.
        await SetLagAsync(0, 0);
        await SetQuorumAsync(3);
    }

    /// <summary>
    /// Heals the links, makes room on the disk, puts the clocks right, and sees to it that six nodes run.
    /// </summary>
    public async Task HealAsync()
    {
        await DetachTracersAsync();
        await FreeDiskSpaceAsync();
        ResetClocks(); // Before nodes start: if all were down, the cluster's time would go on where most clocks are.
        foreach (var link in _links.Values)
        {
            link.Heal();
        }

        await ResumeAsync([.. _paused.Keys]);
        await StartAsync([.. _down]);
    }

    /// <summary>Cuts a node off from all others.</summary>
    internal void Isolate(string node, LinkFault how)
    {
        foreach (var link in _links.Where(link => link.Key.From == node || link.Key.To == node))
        {
            link.Value.Break(how);
        }
    }

    /// <summary>Stops nodes in an orderly way, side by side; their processes are gone on return.</summary>
    public Task StopAsync(params string[] nodes) => Task.WhenAll(nodes.Select(async node =>
    {
        MarkDown(node);
        await ExecuteAsync(node, KnownResourceCommands.StopCommand);
        await WaitForExitAsync(node);
    }));

    /// <summary>Starts nodes that do not run, side by side, and returns when each answers.</summary>
    public Task StartAsync(params string[] nodes) => Task.WhenAll(nodes.Select(async node =>
    {
        await LaunchAsync(node);
        await WaitUntilAsync(node, "/alive", status => status == 200);
    }));

    /// <summary>Kills nodes with SIGKILL, as nearly at once as can be; their processes are gone on return.</summary>
    public async Task KillAsync(params string[] nodes) => await KillAsync(nodes, await GetProcessesAsync(nodes));

    /// <summary>Kills a node by the command that Aspire's dashboard shows on it.</summary>
    public async Task CrashAsync(string node)
    {
        MarkDown(node);
        await ExecuteAsync(node, "crash");
        await WaitForExitAsync(node);
    }

    /// <summary>Takes a node's disk away and gives it an empty one.</summary>
    public async Task WipeAsync(string node)
    {
        await StopAsync(node);
        Directory.Delete(GetDataDirectory(node), recursive: true);
        await StartAsync(node);
    }

    /// <summary>What the AppHost gives to a project that refers to the cluster, for its Redis client.</summary>
    public async Task<string> GetRedisConnectionStringAsync() =>
        await App.GetConnectionStringAsync("kvstore")
        ?? throw new InvalidOperationException("The AppHost has no connection string.");

    /// <summary>The folder of a node's database.</summary>
    public string GetDataDirectory(string node) => Path.Combine(_dataPath, node);

    /// <inheritdoc />
    public async ValueTask DisposeAsync()
    {
        if (_app is not null)
        {
            await ResumeAsync([.. _paused.Keys]);
            await _app.DisposeAsync();
        }

        foreach (var link in _links.Values)
        {
            await link.DisposeAsync();
        }

        if (_telemetry is not null)
        {
            await _telemetry.DisposeAsync();
        }

        _client.Dispose();
        _certificates?.Dispose();
        await UnmountDiskAsync();
        Directory.Delete(_dataPath, recursive: true);
    }

    private async Task StartNodesAsync()
    {
        await MountDiskAsync();
        _telemetry = await OtlpReceiver.StartAsync();
        var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>(
        [
            $"--Data:Path={_dataPath}",
            $"--Parameters:cluster-secret={Secret}",
            "--Parameters:max-delay-ms=0",
            $"--Parameters:write-timeout-ms={WriteTimeoutMs}",
        ]);
        builder.Services.AddLogging(logging =>
            logging.AddProvider(Log).AddFilter<ClusterLog>((_, level) => level >= LogLevel.Information));
        foreach (var node in builder.Resources.OfType<ExecutableResource>().Select(builder.CreateResourceBuilder))
        {
            node.WithEnvironment("OTEL_EXPORTER_OTLP_ENDPOINT", _telemetry.GrpcEndpoint)
                .WithEnvironment("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc");
        }

        // Of two nodes the one that comes first calls the other, through a link that a test can cut.
        foreach (var (index, from) in Nodes.Index())
        {
            foreach (var to in Nodes.Skip(index + 1))
            {
                _links[(from, to)] = new TcpLink(() => GetHttpAddress(to));
            }

            var addresses = new ReferenceExpressionBuilder();
            foreach (var to in Nodes)
            {
                addresses.AppendLiteral($"{(to == Nodes[0] ? "" : ",")}{to}=");
                if (_links.TryGetValue((from, to), out var link))
                {
                    addresses.AppendLiteral($"{link.Address}");
                }
                else
                {
                    addresses.Append($"{NodeOf(to).Resource.HttpEndpoint}");
                }
            }

            NodeOf(from).WithEnvironment("NODES", addresses.Build());
            ConfigureTls(NodeOf(from));
        }

        _app = await builder.BuildAsync();
        await _app.StartAsync().WaitAsync(Deadline);
        await Task.WhenAll(
            Nodes.Select(node => _app.ResourceNotifications.WaitForResourceHealthyAsync(node).WaitAsync(Deadline)));

        IResourceBuilder<KvStoreNodeResource> NodeOf(string name) =>
            builder.CreateResourceBuilder<KvStoreNodeResource>(name);
    }

    // The process that the engine knows may be a launcher around the node, so the node is asked.
    private async Task<Process[]> GetProcessesAsync(IEnumerable<string> nodes) =>
        [.. (await Task.WhenAll(nodes.Select(GetInfoAsync))).Select(info => Process.GetProcessById(info.Pid))];

    private async Task KillAsync(IReadOnlyList<string> nodes, IReadOnlyList<Process> processes)
    {
        foreach (var (node, process) in nodes.Zip(processes))
        {
            MarkDown(node);
            process.Kill();
            process.Dispose();
        }

        await Task.WhenAll(nodes.Select(WaitForExitAsync));
    }

    private async Task LaunchAsync(string node)
    {
        await ExecuteAsync(node, KnownResourceCommands.StartCommand);
        await App.ResourceNotifications.WaitForResourceAsync(node, KnownResourceStates.Running).WaitAsync(Deadline);
        lock (_down)
        {
            _down.Remove(node);
        }
    }

    /// <summary>Executes a command of a node or of the cluster, and fails the test when it fails.</summary>
    public async Task<ExecuteCommandResult> ExecuteAsync(
        string node, string command, params (string Name, string Value)[] arguments)
    {
        var result = await TryExecuteAsync(node, command, arguments);
        Assert.True(result.Success, $"{command} {node}: {result.Message}");
        return result;
    }

    /// <summary>Executes a command of a node or of the cluster.</summary>
    public Task<ExecuteCommandResult> TryExecuteAsync(
        string node, string command, params (string Name, string Value)[] arguments)
    {
        var inputs = new InteractionInputCollection([.. arguments.Select(
            argument =>
                new InteractionInput { Name = argument.Name, InputType = InputType.Number, Value = argument.Value })]);
        return App.ResourceCommands.ExecuteCommandAsync(node, command, inputs).WaitAsync(Deadline);
    }

    /// <summary>Waits until the process of a node has ended.</summary>
    public Task WaitForExitAsync(string node) =>
        App.ResourceNotifications.WaitForResourceAsync(node, KnownResourceStates.TerminalStates).WaitAsync(Deadline);

    private void MarkDown(string node)
    {
        lock (_down)
        {
            _down.Add(node);
        }
    }
}
