using Aspire.Hosting.ApplicationModel;
using KvStore.Client;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Diagnostics.HealthChecks;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace KvStore.Hosting;

/// <summary>Tells the developer where a cluster is once it is ready, and what its programs report as errors.</summary>
internal sealed class ClusterAnnouncer(KvStoreResource cluster, IServiceProvider services) : BackgroundService
{
    private static readonly TimeSpan SlowStartTime = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(250);

    private readonly IConfiguration _configuration = services.GetRequiredService<IConfiguration>();
    private readonly ResourceLoggerService _resourceLogs = services.GetRequiredService<ResourceLoggerService>();
    private readonly ResourceNotificationService _notifications =
        services.GetRequiredService<ResourceNotificationService>();

    /// <summary>Returns the address of the AppHost's dashboard, or null if it has none.</summary>
    /// <remarks>The configuration would not do, because the port may be chosen at the start.</remarks>
    public static async Task<string?> GetDashboardUrlAsync(IEnumerable<IResource> resources, CancellationToken token)
    {
        var dashboard = resources.OfType<IResourceWithEndpoints>()
            .FirstOrDefault(resource => resource.Name == "aspire-dashboard");
        var endpoint = dashboard?.GetEndpoints().FirstOrDefault(endpoint => endpoint.EndpointName is "https" or "http");
        return endpoint is null ? null : await endpoint.GetValueAsync(token);
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        var programs = cluster.Shards
            .SelectMany(shard => shard.AllNodes.Append<IResource>(shard.Primary))
            .Append(cluster.Page);
        var ready = WaitUntilHealthyAsync(cluster, stoppingToken);
        Task[] tasks =
        [
            AnnounceAsync(ready, stoppingToken),
            PointToPageAsync(ready, stoppingToken),
            .. programs.Select(program => ForwardErrorsAsync(program, stoppingToken)),
        ];
        try
        {
            // Most of them run until the end, so Task.WhenAll would hold back a failure.
            await foreach (var task in Task.WhenEach(tasks))
            {
                await task;
            }
        }
        catch (OperationCanceledException)
        {
            // The application is stopping, or has failed to start. Aspire's own waits end before stoppingToken does.
        }
    }

    // Unlike Aspire's wait for a healthy resource, this one outlasts a program that fails and is started again.
    private Task<ResourceEvent> WaitUntilHealthyAsync(IResource resource, CancellationToken stoppingToken) =>
        _notifications.WaitForResourceAsync(
            resource.Name, update => update.Snapshot.HealthStatus == HealthStatus.Healthy, stoppingToken);

    private async Task AnnounceAsync(Task ready, CancellationToken stoppingToken)
    {
        await ready;
        var downNodes = await WaitForNodesAsync(stoppingToken);
        var model = services.GetRequiredService<DistributedApplicationModel>();
        var dashboard = await GetDashboardUrlAsync(model.Resources, stoppingToken);
        var token = _configuration["AppHost:BrowserToken"];
        var password = cluster.PasswordParameter;
        var hasPassword = password is not null && await password.GetValueAsync(stoppingToken) is [_, ..];
        var message = new ReadyMessage(
            cluster.PrimaryEndpoint.Url,
            cluster.HttpEndpoint.Url,
            (await cluster.Page.LoginLink.GetValueAsync(stoppingToken))!,
            dashboard is null || string.IsNullOrEmpty(token) ? dashboard : $"{dashboard}/login?t={token}",
            (await cluster.PollAsync(stoppingToken)).Leader?.Status?.SimulatedLag)
        {
            DownNodes = downNodes,
            ReaderUrl = cluster.ReaderEndpoint.Url,
            PasswordSource = hasPassword ? $"the parameter {password!.Name}, which the dashboard shows" : null,
            IsSharded = cluster.ShardName is not null,
        };
        Report(LogLevel.Information, $"{message}");
    }

    // Returns the names of those that never answer. The cluster's status would not list one that has yet to join.
    private async Task<List<string>> WaitForNodesAsync(CancellationToken stoppingToken)
    {
        var waited = Stopwatch.StartNew();
        var nodes = cluster.Shards.Take(cluster.ShardCount).SelectMany(shard => shard.Nodes).ToList();
        var haveAnswered = await Task.WhenAll(nodes.Select(WaitForAnswerAsync));
        return [.. nodes.Where((_, index) => !haveAnswered[index]).Select(node => node.Name)];

        async Task<bool> WaitForAnswerAsync(KvStoreNodeResource node)
        {
            while (await node.PollAsync(stoppingToken) is null)
            {
                if (waited.Elapsed >= ReadyMessage.GracePeriod)
                {
                    return false;
                }

                await Task.Delay(PollInterval, stoppingToken);
            }

            return true;
        }
    }

    private async Task PointToPageAsync(Task ready, CancellationToken stoppingToken)
    {
        // The URL appears in the cluster's row in the dashboard.
        await WaitUntilHealthyAsync(cluster.Page, stoppingToken);
        var url = new UrlSnapshot("page", cluster.Page.HttpEndpoint.Url, IsInternal: false)
        {
            DisplayProperties = new("Cluster page"),
        };
        await _notifications.PublishUpdateAsync(cluster, state => state with { Urls = [url] });

        // Without the announcement, the terminal would have no link to the page that explains what is wrong.
        await await Task.WhenAny(ready, Task.Delay(SlowStartTime, stoppingToken));
        if (!ready.IsCompleted)
        {
            _notifications.TryGetCurrentState(cluster.Name, out var current);
            var reasons = (current?.Snapshot.HealthReports ?? [])
                .Where(report => report.Status == HealthStatus.Unhealthy)
                .Select(report => $"{report.Description} ");
            var link = await cluster.Page.LoginLink.GetValueAsync(stoppingToken);
            Report(
                LogLevel.Warning,
                $"KvStore does not accept writes yet. {string.Concat(reasons)}See the cluster page: {link}");
        }
    }

    // A program logs to standard output, and uses standard error only to say why it exits.
    private async Task ForwardErrorsAsync(IResource program, CancellationToken stoppingToken)
    {
        var first = await _notifications.WaitForResourceAsync(program.Name, _ => true, stoppingToken);
        await foreach (var lines in _resourceLogs.WatchAsync(first.ResourceId).WithCancellation(stoppingToken))
        {
            foreach (var line in lines.Where(line => line.IsErrorMessage))
            {
                Report(LogLevel.Error, $"{program.Name}: {line.Content}");
            }
        }
    }

    // The cluster's own log is what the dashboard and `aspire logs` show.
    private void Report(LogLevel level, string text)
    {
        services.GetRequiredService<ILoggerFactory>().CreateLogger(cluster.Name).Log(level, "{Message}", text);
        _resourceLogs.GetLogger(cluster).Log(level, "{Message}", text);
        if (_configuration["ASPIRE_CLI_PID"] is not null && !cluster.IsIsolated)
        {
            WriteToTerminal(text);
        }
    }

    // The Aspire CLI sends all that an AppHost writes or logs to a file.
    private static void WriteToTerminal(string text)
    {
        try
        {
            using var terminal = new FileStream("/dev/tty", FileMode.Open, FileAccess.Write, FileShare.ReadWrite);
            terminal.Write(Encoding.UTF8.GetBytes($"{text}\n"));
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The AppHost is detached from its terminal, or runs on Windows.
        }
    }
}
