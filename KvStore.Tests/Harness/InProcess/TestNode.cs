using System.Net;
using KvStore.Node;
using KvStore.Node.Replication;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;

namespace KvStore.Tests.Harness;

/// <summary>
/// A real node that runs inside the test process and listens on a real socket. Every setting is passed as a
/// command-line argument, so the machine's environment variables have no effect.
/// </summary>
public sealed class TestNode : IAsyncDisposable
{
    /// <summary>The default <c>WRITE_TIMEOUT_MS</c>, long enough that no write times out on a busy machine.</summary>
    public const int WriteTimeoutMs = 20_000;

    // An empty value masks the environment variable, which leaves the node's own default in effect.
    internal static readonly Dictionary<string, string> DefaultSettings = new()
    {
        ["environment"] = "Production",
        ["Logging:LogLevel:Default"] = "None",
        ["NODES"] = "",
        ["JOIN"] = "",
        ["PEER_URL"] = "",
        ["PREFERRED_LEADER"] = "",
        ["PUBLIC_URL"] = "",
        ["WRITE_QUORUM"] = "",
        ["MIN_DELAY_MS"] = "0",
        ["MAX_DELAY_MS"] = "0",
        ["WRITE_TIMEOUT_MS"] = $"{WriteTimeoutMs}",
        ["CLUSTER_SECRET"] = "",
        ["CLUSTER_SECRET_FILE"] = "",
        ["TLS_CERT_FILE"] = "",
        ["TLS_KEY_FILE"] = "",
        ["TLS_CA_CERT_FILE"] = "",
        ["REDIS_PORT"] = "",
        ["REDIS_PUBLIC_PORT"] = "",
        ["REDIS_PASSWORD"] = "",
        ["ALLOW_FLUSH"] = "",
        ["NOTIFY_KEYSPACE_EVENTS"] = "",
        ["CACHE_SIZE_MB"] = "",
        ["QUOTA_MB"] = "",
        ["MIN_FREE_DISK_MB"] = "",
        ["SCRUB_INTERVAL_SECONDS"] = "",
        ["SCRUB_RATE_MB"] = "",
        ["SOCKETS"] = "",
        ["OTEL_EXPORTER_OTLP_ENDPOINT"] = "",
        ["OTEL_TRACES_SAMPLER"] = "",
        ["OTEL_TRACES_SAMPLER_ARG"] = "",
    };

    private readonly WebApplication _app;
    private bool _isDisposed;

    private TestNode(string id, WebApplication app)
    {
        Id = id;
        _app = app;
        Address = new Uri(app.Urls.First());

        // Trace propagation is off, so a request carries only the trace context that the test gives it.
        var handler = new SocketsHttpHandler { ActivityHeadersPropagator = null };

        // Tests also query nodes whose certificates are deliberately invalid, so this client accepts any.
        handler.SslOptions.RemoteCertificateValidationCallback =
            static (_, certificate, _, _) => certificate is not null;
        Client = new HttpClient(handler) { BaseAddress = Address, Timeout = TimeSpan.FromSeconds(60) };
    }

    /// <summary>The <c>NODE_ID</c>.</summary>
    public string Id { get; }

    /// <summary>The HTTP address that the node listens on.</summary>
    public Uri Address { get; }

    /// <summary>The address without a trailing slash, as it appears in <c>NODES</c> and in responses.</summary>
    public string Url => Address.GetLeftPart(UriPartial.Authority);

    /// <summary>An HTTP client whose base address is this node.</summary>
    public HttpClient Client { get; }

    public IServiceProvider Services => _app.Services;

    /// <summary>Whether the node currently considers itself the leader.</summary>
    public bool IsLeader => !_isDisposed && Services.GetRequiredService<NodeStatus>().Current.IsLeader;

    /// <summary>Starts a node and returns once it is listening.</summary>
    /// <param name="url">The address to listen on.</param>
    /// <param name="settings">Environment variables, which override the test defaults and earlier entries.</param>
    public static Task<TestNode> StartAsync(
        string id, string url, params IEnumerable<KeyValuePair<string, string>> settings) =>
        StartAsync(id, url, settings, configureServices: null);

    /// <summary>Starts a node with some of its services replaced, and returns once it is listening.</summary>
    public static async Task<TestNode> StartAsync(
        string id,
        string url,
        IEnumerable<KeyValuePair<string, string>> settings,
        Action<IServiceCollection>? configureServices)
    {
        var merged = new Dictionary<string, string>(DefaultSettings) { ["NODE_ID"] = id, ["urls"] = url };
        foreach (var (name, value) in settings)
        {
            merged[name] = value;
        }

        var args = merged.Select(setting => $"--{setting.Key}={setting.Value}").ToArray();
        var app = NodeApplication.Build(args, configureServices);
        try
        {
            await app.StartAsync();
            return new TestNode(id, app);
        }
        catch
        {
            await app.DisposeAsync();
            throw;
        }
    }

    /// <summary>Waits until <c>/health</c> has a status code, and its body contains some text.</summary>
    public Task WaitForHealthAsync(HttpStatusCode status, string text = "") => Eventually.WaitForAsync(
        () => Client.FetchAsync("/health"),
        health => health.Status == status && health.Text.Contains(text, StringComparison.Ordinal),
        health => health.Text,
        $"the health of {Id} to be {(int)status} with '{text}'");

    /// <summary>Raises <c>ApplicationStopping</c>, as SIGTERM does, but leaves the node listening.</summary>
    public void BeginShutdown() => Services.GetRequiredService<IHostApplicationLifetime>().StopApplication();

    /// <summary>Stops the node gracefully, which releases its ports and closes its database.</summary>
    public async ValueTask DisposeAsync()
    {
        if (_isDisposed)
        {
            return;
        }

        _isDisposed = true;
        Client.Dispose();
        await _app.StopAsync();
        await _app.DisposeAsync();
    }
}
