using System.Text.RegularExpressions;
using KvStore.Node.Proxy;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;

namespace KvStore.Tests.Harness;

/// <summary>A real proxy that runs inside the test process, in front of a <see cref="TestCluster"/>.</summary>
public sealed class TestProxy : IAsyncDisposable
{
    private readonly WebApplication _app;

    private TestProxy(WebApplication app, int redisPort)
    {
        _app = app;
        RedisPort = redisPort;
        Address = new Uri(app.Urls.First());
        var handler = new SocketsHttpHandler { ActivityHeadersPropagator = null };
        handler.SslOptions.RemoteCertificateValidationCallback =
            static (_, certificate, _, _) => certificate is not null;
        Client = new HttpClient(handler) { BaseAddress = Address, Timeout = TimeSpan.FromSeconds(60) };
    }

    public int RedisPort { get; }

    /// <summary>The HTTP address that the proxy listens on.</summary>
    public Uri Address { get; }

    /// <summary>An HTTP client whose base address is this proxy.</summary>
    public HttpClient Client { get; }

    internal LeaderTracker Tracker => _app.Services.GetRequiredService<LeaderTracker>();

    /// <summary>Starts a proxy with the cluster's scheme, secret and settings.</summary>
    /// <param name="overrides">Environment variables that differ from those of the nodes.</param>
    public static Task<TestProxy> StartAsync(TestCluster cluster, Dictionary<string, string>? overrides = null) =>
        StartAsync(
        [
            new("urls", $"{cluster.Scheme}://127.0.0.1:{FreePort.Next()}"),
            new("NODES", cluster.NodesSetting),
            new("CLUSTER_SECRET", cluster.Secret),
            .. cluster.Settings,
            .. overrides ?? [],
        ]);

    /// <summary>Starts a proxy with environment variables, which must include <c>NODES</c> or <c>JOIN</c>.</summary>
    public static async Task<TestProxy> StartAsync(IEnumerable<KeyValuePair<string, string>> variables)
    {
        var redisPort = FreePort.Next();
        var settings = new Dictionary<string, string>(TestNode.DefaultSettings)
        {
            ["urls"] = $"http://127.0.0.1:{FreePort.Next()}",
            ["REDIS_PORT"] = $"{redisPort}",
            ["LEADER_TIMEOUT_MS"] = "60000", // An election on a busy machine can take long.
        };
        foreach (var (name, value) in variables)
        {
            settings[name] = value;
        }

        var app = ProxyApplication.Build([.. settings.Select(setting => $"--{setting.Key}={setting.Value}")]);
        try
        {
            await app.StartAsync();
            return new TestProxy(app, redisPort);
        }
        catch
        {
            await app.DisposeAsync();
            throw;
        }
    }

    /// <summary>Waits until <c>/metrics</c> has a value for a series, which is given as a regular expression.</summary>
    public Task WaitForMetricAsync(string series, int value) => Eventually.IsTrueAsync(
        $"{series} to be {value}",
        async () => Regex.IsMatch(
            await Client.GetStringAsync("/metrics"), $@"(?m)^kvstore_proxy_{series}\S* {value}\b"));

    public async ValueTask DisposeAsync()
    {
        Client.Dispose();
        await _app.StopAsync();
        await _app.DisposeAsync();
    }
}
