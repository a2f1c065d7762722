using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace KvStore.Tests.Harness;

/// <summary>One run of the repository's AppHost under the Aspire testing harness, on random ports.</summary>
public sealed class AppHostCluster : Cluster<NodeEndpoint>, IAsyncDisposable
{
    /// <summary>The cluster secret that every run gets.</summary>
    public const string ClusterSecret = "a-secret-of-the-tests-that-is-long-enough";

    /// <summary>The name of the cluster's own resource.</summary>
    public const string ResourceName = "kvstore";

    private readonly DistributedApplication _app;

    private AppHostCluster(DistributedApplication app, string dataPath)
    {
        _app = app;
        Secret = ClusterSecret;
        DataPath = dataPath;
        var resources = app.Services.GetRequiredService<DistributedApplicationModel>().Resources;
        Nodes = [.. resources.OfType<KvStoreResource>().First().Nodes.Select(node => CreateEndpoint(node.Name))];
        Primary = CreateEndpoint("primary");
    }

    /// <inheritdoc />
    public override IReadOnlyList<NodeEndpoint> Nodes { get; }

    /// <summary>The primary endpoint, which relays clients to whichever node leads.</summary>
    public NodeEndpoint Primary { get; }

    /// <summary>The port of the reader endpoint.</summary>
    public int ReaderPort => _app.GetEndpoint("primary", "reader").Port;

    /// <summary>The address of the cluster page.</summary>
    public Uri PageUrl => _app.GetEndpoint("web", "http");

    /// <summary>The directory that holds the nodes' data directories.</summary>
    public string DataPath { get; }

    /// <summary>A StackExchange.Redis connection string that lists the nodes themselves.</summary>
    public string NodesConnectionString => string.Join(',', Nodes.Select(node => node.RedisAddress));

    /// <summary>Creates a client of a node or a primary endpoint, in any shard.</summary>
    public NodeEndpoint CreateEndpoint(string resource) =>
        new(resource, _app.GetEndpoint(resource, "http"), _app.GetEndpoint(resource, "redis").Port);

    /// <summary>Returns the Redis connection string that the AppHost gives to projects that use the cluster.</summary>
    public async Task<string> GetConnectionStringAsync() =>
        await _app.GetConnectionStringAsync(ResourceName)
        ?? throw new InvalidOperationException("The AppHost has no connection string.");

    /// <summary>Returns the link that logs in to the Aspire dashboard, if the run has one.</summary>
    public Task<Uri> GetDashboardUrlAsync() => _app.GetDashboardUrlAsync(TestRun.Token);

    /// <summary>Executes a dashboard command on a node or on the cluster, and asserts that it succeeds.</summary>
    public async Task<ExecuteCommandResult> ExecuteAsync(
        string resource, string command, params (string Name, object Value)[] arguments)
    {
        var result = await TryExecuteAsync(resource, command, arguments);
        Assert.True(result.Success, $"{command} {resource}: {result.Message}");
        return result;
    }

    /// <summary>Executes a dashboard command on a node or on the cluster, and returns its result.</summary>
    /// <param name="arguments">Each is a number, or the text of a choice.</param>
    public Task<ExecuteCommandResult> TryExecuteAsync(
        string resource, string command, params (string Name, object Value)[] arguments)
    {
        var inputs = arguments.Select(argument => new InteractionInput
        {
            Name = argument.Name,
            InputType = argument.Value is int ? InputType.Number : InputType.Choice,
            Value = $"{argument.Value}",
        });
        return _app.ResourceCommands
            .ExecuteCommandAsync(resource, command, new InteractionInputCollection([.. inputs]))
            .WaitAsync(Eventually.Deadline);
    }

    /// <summary>Waits until the dashboard shows something about a resource.</summary>
    public async Task<CustomResourceSnapshot> WaitForAsync(string resource, Func<CustomResourceSnapshot, bool> isShown)
    {
        var shown = await _app.ResourceNotifications
            .WaitForResourceAsync(resource, update => isShown(update.Snapshot))
            .WaitAsync(Eventually.Deadline);
        return shown.Snapshot;
    }

    /// <summary>Waits until the health checks of a resource pass.</summary>
    public Task WaitUntilResourceIsHealthyAsync(string resource) =>
        _app.ResourceNotifications.WaitForResourceHealthyAsync(resource).WaitAsync(Eventually.Deadline);

    /// <summary>Kills a node with SIGKILL, and waits until it has exited.</summary>
    public async Task KillAsync(NodeEndpoint node)
    {
        // The process that Aspire tracks may be a launcher, so the node is asked for its own process ID.
        using var process = Process.GetProcessById((int)(await node.GetJsonAsync("/")).GetInt64("pid"));
        process.Kill();
        await WaitForExitAsync(node);
    }

    /// <summary>Waits until the dashboard shows that a node has exited.</summary>
    public Task WaitForExitAsync(NodeEndpoint node)
    {
        node.IsRunning = false;
        return WaitForAsync(node.Id, shown => KnownResourceStates.TerminalStates.Contains(shown.State?.Text));
    }

    /// <summary>Starts a node that has exited, as the dashboard does, and waits until it responds.</summary>
    public async Task StartAsync(NodeEndpoint node)
    {
        await ExecuteAsync(node.Id, KnownResourceCommands.StartCommand);
        await WaitForAsync(node.Id, shown => shown.State?.Text == KnownResourceStates.Running);
        node.IsRunning = true;
        await node.WaitUntilAliveAsync();
    }

    /// <inheritdoc />
    public async ValueTask DisposeAsync()
    {
        await _app.DisposeAsync();
        await Task.WhenAll(Nodes.Append(Primary).Select(node => node.DisposeAsync().AsTask()));
    }

    /// <summary>Starts the AppHost, and waits until an application that waits for the cluster would start.</summary>
    /// <param name="arguments">Further command-line arguments of the AppHost.</param>
    /// <param name="otlpEndpoint">Where every program exports its telemetry with gRPC; null for nowhere.</param>
    /// <param name="hasApplication">Whether to add such an application, which holds up the AppHost's own start.</param>
    /// <param name="hasDashboard">Whether to run the Aspire dashboard too.</param>
    internal static async Task<AppHostCluster> StartAsync(
        string dataPath,
        ClusterLog log,
        string[] arguments,
        string? otlpEndpoint = null,
        bool hasApplication = false,
        bool hasDashboard = false)
    {
        var builder = await DistributedApplicationTestingBuilder.CreateAsync<Projects.KvStore_AppHost>(
            new DistributedApplicationTestingBuilderOptions { EnableDashboard = hasDashboard },
            [
                "--KvStore:Isolated=false",
                $"--Data:Path={dataPath}",
                $"--Parameters:cluster-secret={ClusterSecret}",
                "--Parameters:max-delay-ms=0",
                .. arguments,
            ]);
        builder.Services.AddLogging(logging =>
            logging.AddProvider(log).AddFilter<ClusterLog>((_, level) => level >= LogLevel.Information));
        if (hasDashboard)
        {
            builder.Configuration["ASPIRE_INTERACTIVITY_ENABLED"] = "true"; // The commands ask for their arguments.
        }

        if (otlpEndpoint is not null)
        {
            foreach (var program in builder.Resources.OfType<ExecutableResource>())
            {
                builder.CreateResourceBuilder(program)
                    .WithEnvironment("OTEL_EXPORTER_OTLP_ENDPOINT", otlpEndpoint)
                    .WithEnvironment("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc");
            }
        }

        if (hasApplication)
        {
            builder.AddExecutable("application", "dotnet", workingDirectory: ".", "--list-runtimes")
                .WaitFor(builder.CreateResourceBuilder(builder.Resources.Single(other => other.Name == ResourceName)));
        }

        var app = await builder.BuildAsync();
        try
        {
            await app.StartAsync().WaitAsync(Eventually.Deadline);
            await app.ResourceNotifications.WaitForResourceHealthyAsync(ResourceName).WaitAsync(Eventually.Deadline);
            return new AppHostCluster(app, dataPath);
        }
        catch
        {
            await app.DisposeAsync();
            throw;
        }
    }
}
