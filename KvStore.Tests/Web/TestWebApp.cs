using System.Net.Security;
using KvStore.Client;
using KvStore.Web;
using KvStore.Web.Cluster;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Web;

/// <summary>The cluster page's application, running in the test process on a real socket.</summary>
internal sealed class TestWebApp : IAsyncDisposable
{
    public const string Token = "a-token-for-tests";

    private const string UnreachableNodes = "leader=http://127.0.0.1:1,follower1=http://127.0.0.1:2";

    private readonly WebApplication _app;

    private TestWebApp(WebApplication app) => _app = app;

    public Uri Address => new(_app.Urls.First());

    /// <summary><see cref="Token"/>, unless the settings have replaced it.</summary>
    public string LoginToken => _app.Services.GetRequiredService<WebOptions>().Token;

    public IServiceProvider Services => _app.Services;

    public ClusterMonitor Monitor => _app.Services.GetRequiredService<ClusterMonitor>();

    public NodeClient NodeClient => _app.Services.GetRequiredService<NodeClient>();

    /// <summary>Starts the application.</summary>
    /// <param name="cluster">The cluster to monitor, or null for two unreachable nodes.</param>
    /// <param name="secret">The cluster secret to send, or null for the correct one.</param>
    /// <param name="settings">Environment variables, which override the test defaults.</param>
    public static async Task<TestWebApp> StartAsync(
        TestCluster? cluster = null, string? secret = null, Dictionary<string, string>? settings = null)
    {
        var nodes = cluster is null
            ? UnreachableNodes
            : string.Join(',', cluster.Nodes.Select(node => $"{node.Id}={node.Url}"));
        var app = WebApp.Build(
        [
            $"--urls=http://127.0.0.1:{FreePort.Next()}",
            $"--NODES={nodes}",
            $"--CLUSTER_SECRET={secret ?? cluster?.Secret}",
            $"--WEB_TOKEN={Token}",
            "--ALLOWED_HOSTS=page.example",
            "--ASPIRE_DASHBOARD_URL=http://aspire.example",
            "--Logging:LogLevel:Default=None",
            .. (settings ?? []).Select(setting => $"--{setting.Key}={setting.Value}"),
        ]);
        var web = new TestWebApp(app);
        web.Monitor.Changed += static () => { }; // A subscriber makes the monitor poll as often as for an open page.
        await app.StartAsync();
        return web;
    }

    /// <summary>Creates a client that neither follows redirects nor stores cookies.</summary>
    public HttpClient CreateClient(SslClientAuthenticationOptions? tls = null) =>
        new(new SocketsHttpHandler { AllowAutoRedirect = false, UseCookies = false, SslOptions = tls ?? new() })
        {
            BaseAddress = Address,
        };

    /// <summary>Waits until the monitor's view of the cluster satisfies a condition, and returns that view.</summary>
    /// <param name="description">Completes "Timed out waiting for …".</param>
    public Task<ClusterStatus> WaitForViewAsync(string description, Func<ClusterStatus, bool> condition) =>
        Eventually.WaitForAsync(
            () => Task.FromResult(Monitor.Current), condition, view => string.Join(' ', view.Nodes), description);

    /// <summary>Waits until the monitor reaches every node, and the leader reports every follower as healthy.</summary>
    public Task<ClusterStatus> WaitForHealthyClusterAsync() => WaitForViewAsync("a healthy cluster", view =>
        view.Leader is { Writes: not null }
        && view.Nodes.All(node => node.Error is null)
        && view.Nodes.Count(node => view.GetProgress(node)?.State == "healthy") == view.Nodes.Count - 1);

    public ValueTask DisposeAsync() => _app.DisposeAsync();
}
