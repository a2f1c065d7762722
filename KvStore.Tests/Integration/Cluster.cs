using KvStore.Tests.Api;
using KvStore.Tests.Telemetry;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace KvStore.Tests.Integration;

/// <summary>
/// The AppHost's cluster under the Aspire testing harness: six node processes with their data in a temporary directory.
/// Tests share one cluster, and <see cref="ResetAsync"/> restores its initial state between them.
/// </summary>
public sealed partial class Cluster : IAsyncDisposable
{
    /// <summary>How long a write waits for its quorum.</summary>
    public const int WriteTimeoutMs = 2500;

    /// <summary>The cluster secret.</summary>
    public const string Secret = "a-secret-of-the-tests-that-is-long-enough";

    /// <summary>The resource name of the primary endpoint, which methods that address a node also accept.</summary>
    public const string Primary = "primary";

    /// <summary>The timeout of operations such as starting or stopping a node.</summary>
    public static readonly TimeSpan Deadline = TimeSpan.FromSeconds(90);

    /// <summary>The node IDs. The first node is the preferred leader.</summary>
    public static readonly IReadOnlyList<string> Nodes =
        ["leader", "follower1", "follower2", "follower3", "follower4", "follower5"];

    private readonly string _dataPath = Directory.CreateTempSubdirectory("kvstore-integration-").FullName;
    private readonly List<PairLink> _links;
    private readonly HashSet<string> _down = [];
    private DistributedApplication? _app;
    private OtlpReceiver? _telemetry;

    private Cluster(bool useTls)
    {
        _certificates = useTls ? new TestCertificateAuthority("crash rounds") : null;
        _client = CreateClient(TimeSpan.FromSeconds(60));
        _links = [.. Nodes.SelectMany(
            (first, index) => Nodes.Skip(index + 1).Select(second => new PairLink(first, second, GetHttpAddress)))];
    }

    /// <summary>The leader as of the last <see cref="WaitForStableLeaderAsync"/>.</summary>
    public string Leader { get; private set; } = Nodes[0];

    /// <summary>All nodes except <see cref="Leader"/>.</summary>
    public IReadOnlyList<string> Followers => [.. Nodes.Where(node => node != Leader)];

    /// <summary>Set while the nodes may be in a state that <see cref="ResetAsync"/> cannot repair.</summary>
    public bool NeedsReplacement { get; set; }

    /// <summary>The console output of all nodes.</summary>
    internal ClusterLog Log { get; } = new();

    /// <summary>Receives the telemetry that the nodes export over OTLP.</summary>
    internal OtlpReceiver Telemetry =>
        _telemetry ?? throw new InvalidOperationException("The cluster has not been started.");

    private DistributedApplication App =>
        _app ?? throw new InvalidOperationException("The cluster has not been started.");

    /// <summary>Starts a cluster, and returns when all six nodes are healthy.</summary>
    /// <param name="mountSmallDisk">Whether to mount a file system that a test can fill. This requires root.</param>
    /// <param name="useTls">Whether peer and client connections use TLS.</param>
    /// <param name="settings">Further environment variables of the nodes.</param>
    internal static async Task<Cluster> StartNewAsync(
        bool mountSmallDisk = false, bool useTls = false, Dictionary<string, string>? settings = null)
    {
        var cluster = new Cluster(useTls);
        try
        {
            if (mountSmallDisk)
            {
                await cluster.MountDiskAsync();
            }

            await cluster.StartAppHostAsync(settings ?? []);
            return cluster;
        }
        catch (Exception e)
        {
            var log = string.Join(Environment.NewLine, cluster.Log.Since(0));
            await cluster.DisposeAsync();
            throw new InvalidOperationException($"The cluster failed to start. Its log:{Environment.NewLine}{log}", e);
        }
    }

    /// <summary>Restores the initial state: no faults, the preferred leader in charge, no lag, and W = 3.</summary>
    public async Task ResetAsync()
    {
        await HealAsync();
        await RestorePreferredLeaderAsync(); // Prevents a failback in the middle of the test.
        await SetLagAsync(0, 0);
        await SetQuorumAsync(3);
    }

    /// <summary>Removes all disk, clock and network faults, and starts or resumes every node.</summary>
    public async Task HealAsync()
    {
        await DetachTracersAsync();
        await FreeDiskSpaceAsync();

        // Reset the clocks before starting nodes: after a full outage, cluster time resumes from most nodes' clocks.
        ResetClocks();
        foreach (var link in _links)
        {
            link.Heal();
        }

        await ResumeAsync([.. _paused.Keys]);
        await StartAsync([.. _down]);
    }

    /// <summary>Stops nodes gracefully and in parallel, and waits for their processes to exit.</summary>
    public Task StopAsync(params string[] nodes) => Task.WhenAll(nodes.Select(async node =>
    {
        MarkDown(node);
        await ExecuteAsync(node, KnownResourceCommands.StopCommand);
        await WaitForExitAsync(node);
    }));

    /// <summary>Starts stopped nodes in parallel, and waits until each responds.</summary>
    public Task StartAsync(params string[] nodes) => Task.WhenAll(nodes.Select(async node =>
    {
        await ExecuteAsync(node, KnownResourceCommands.StartCommand);
        await App.ResourceNotifications.WaitForResourceAsync(node, KnownResourceStates.Running).WaitAsync(Deadline);
        lock (_down)
        {
            _down.Remove(node);
        }

        await WaitUntilAliveAsync(node);
    }));

    /// <summary>Kills nodes with SIGKILL, as simultaneously as possible, and waits for them to exit.</summary>
    public async Task KillAsync(params string[] nodes) => await KillAsync(nodes, await GetProcessesAsync(nodes));

    /// <summary>Kills a node through its command in the Aspire dashboard.</summary>
    public async Task CrashAsync(string node)
    {
        MarkDown(node);
        await ExecuteAsync(node, "crash");
        await WaitForExitAsync(node);
    }

    /// <summary>Waits until a node's process has exited.</summary>
    public Task WaitForExitAsync(string node) =>
        App.ResourceNotifications.WaitForResourceAsync(node, KnownResourceStates.TerminalStates).WaitAsync(Deadline);

    /// <summary>Returns the Redis connection string that the AppHost gives to projects that use the cluster.</summary>
    public async Task<string> GetRedisConnectionStringAsync() =>
        await App.GetConnectionStringAsync("kvstore")
        ?? throw new InvalidOperationException("The AppHost has no connection string.");

    /// <summary>Returns a StackExchange.Redis connection string that lists the nodes themselves.</summary>
    public string GetNodesConnectionString() =>
        string.Join(',', Nodes.Select(node => GetRedisAddress(node).Authority));

    /// <summary>
    /// Returns the URL with which to add a removed node back, so that link faults still affect it. <c>NODES</c> does
    /// not apply to an added member, so this is a service discovery name that each node resolves to its own link.
    /// </summary>
    public string GetLinkedUrl(string node) => $"{Scheme}://{GetLinkedHost(node)}";

    /// <summary>Returns the directory of a node's database.</summary>
    public string GetDataDirectory(string node) => Path.Combine(_dataPath, node);

    /// <summary>Executes a dashboard command on a node or on the cluster, and asserts that it succeeds.</summary>
    public async Task<ExecuteCommandResult> ExecuteAsync(
        string resource, string command, params (string Name, string Value)[] arguments)
    {
        var result = await TryExecuteAsync(resource, command, arguments);
        Assert.True(result.Success, $"{command} {resource}: {result.Message}");
        return result;
    }

    /// <summary>Executes a dashboard command on a node or on the cluster, and returns its result.</summary>
    public Task<ExecuteCommandResult> TryExecuteAsync(
        string resource, string command, params (string Name, string Value)[] arguments)
    {
        var inputs = arguments.Select(argument =>
            new InteractionInput { Name = argument.Name, InputType = InputType.Number, Value = argument.Value });
        return App.ResourceCommands
            .ExecuteCommandAsync(resource, command, new InteractionInputCollection([.. inputs]))
            .WaitAsync(Deadline);
    }

    /// <inheritdoc />
    public async ValueTask DisposeAsync()
    {
        if (_app is not null)
        {
            await ResumeAsync([.. _paused.Keys]);
            await _app.DisposeAsync();
        }

        foreach (var link in _links)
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

    private async Task StartAppHostAsync(Dictionary<string, string> settings)
    {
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
        foreach (var resource in builder.Resources.OfType<ExecutableResource>().Select(builder.CreateResourceBuilder))
        {
            resource.WithEnvironment("OTEL_EXPORTER_OTLP_ENDPOINT", _telemetry.GrpcEndpoint)
                .WithEnvironment("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc");
        }

        var nodes = Nodes.Select(builder.CreateResourceBuilder<KvStoreNodeResource>).ToList();
        foreach (var node in nodes)
        {
            RouteThroughLinks(node);
            ConfigureTls(node);
            foreach (var (name, value) in settings)
            {
                node.WithEnvironment(name, value);
            }
        }

        var primary = builder.CreateResourceBuilder<KvStorePrimaryResource>(Primary);
        ConfigureTls(primary);
        foreach (var node in Nodes)
        {
            primary.WithEnvironment(GetDiscoveryVariable(node), () => $"{Scheme}://{GetAuthority(node)}");
        }

        _app = await builder.BuildAsync();
        await _app.StartAsync().WaitAsync(Deadline);
        var resources = Nodes.Append(Primary);
        await Task.WhenAll(resources.Select(name => _app.ResourceNotifications.WaitForResourceHealthyAsync(name)))
            .WaitAsync(Deadline);
    }

    private static string GetLinkedHost(string node) => $"linked{node}";

    private string GetDiscoveryVariable(string node) => $"services__{GetLinkedHost(node)}__{Scheme}__0";

    // A node reaches each of its peers through a link that a test can break.
    private void RouteThroughLinks(IResourceBuilder<KvStoreNodeResource> node)
    {
        var id = node.Resource.Id;
        node.WithEnvironment("NODES", () => string.Join(',', Nodes.Select(peer => $"{peer}={GetUrl(peer)}")));
        foreach (var peer in Nodes)
        {
            node.WithEnvironment(GetDiscoveryVariable(peer), () => GetUrl(peer));
        }

        string GetUrl(string peer) => peer == id
            ? $"{Scheme}://{GetAuthority(id)}"
            : $"{Scheme}://{_links.Single(link => link.Connects(id) && link.Connects(peer)).GetAuthority(peer)}";
    }

    // Unlike GetHttpAddress, this works while the application is starting, once the ports have been allocated.
    private string GetAuthority(string node)
    {
        var resource = App.Services.GetRequiredService<DistributedApplicationModel>().Resources
            .OfType<KvStoreNodeResource>()
            .Single(resource => resource.Id == node);
        return (_tlsAddresses.GetValueOrDefault(node) ?? new Uri(resource.HttpEndpoint.Url)).Authority;
    }

    // The process that Aspire tracks may be a launcher, so each node is asked for its own process ID.
    private async Task<Process[]> GetProcessesAsync(IEnumerable<string> nodes)
    {
        var infos = await Task.WhenAll(nodes.Select(GetInfoAsync));
        return [.. infos.Select(info => Process.GetProcessById(info.Pid))];
    }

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

    private void MarkDown(string node)
    {
        lock (_down)
        {
            _down.Add(node);
        }
    }
}
