using KvStore.Tests.Api;
using KvStore.Web;
using KvStore.Web.Cluster;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Web;

/// <summary>The program of the cluster page in the test's process, on a real socket.</summary>
internal sealed class RunningWeb : IAsyncDisposable
{
    public const string Token = "a-token-for-tests";

    private readonly WebApplication _app;

    private RunningWeb(WebApplication app) => _app = app;

    public Uri Address => new(_app.Urls.First());

    /// <summary>What the page shows now.</summary>
    public ClusterView View => _app.Services.GetRequiredService<ClusterMonitor>().Current;

    /// <summary>A part of the running program.</summary>
    public T Part<T>()
        where T : notnull => _app.Services.GetRequiredService<T>();

    /// <summary>Starts it for a cluster; without one, nobody listens at the nodes' addresses.</summary>
    public static async Task<RunningWeb> StartAsync(TestCluster? cluster = null, string? secret = null)
    {
        var nodes = cluster?.Nodes.Select(node => $"{node.Id}={node.Url}")
            ?? ["leader=http://127.0.0.1:1", "follower1=http://127.0.0.1:2"];
        var app = WebApp.Build([
            $"--urls=http://127.0.0.1:{FreePort.Next()}", $"--WEB_TOKEN={Token}", "--Logging:LogLevel:Default=None",
            "--ASPIRE_DASHBOARD_URL=http://aspire.example", $"--CLUSTER_SECRET={secret ?? cluster?.Secret}",
            $"--NODES={string.Join(',', nodes)}"]);
        await app.StartAsync();
        return new(app);
    }

    /// <summary>A client that follows no redirect and keeps no cookie.</summary>
    public HttpClient CreateClient() =>
        new(new SocketsHttpHandler { AllowAutoRedirect = false, UseCookies = false }) { BaseAddress = Address };

    /// <summary>Waits until the page shows something.</summary>
    public Task<ClusterView> ShowsAsync(string what, Func<ClusterView, bool> isShown) =>
        Eventually.WaitForAsync(
            () => Task.FromResult(View), isShown, view => $"{view} {string.Join(' ', view.Nodes)}", what);

    public ValueTask DisposeAsync() => _app.DisposeAsync();
}
