using System.Net.Security;
using KvStore.Client;
using Microsoft.AspNetCore.Builder;

namespace KvStore.Tests.Harness;

/// <summary>
/// A real node or proxy that runs inside the test process and listens on a real socket. Every setting is passed as a
/// command-line argument, so the machine's environment variables have no effect.
/// </summary>
public abstract class InProcessHost : NodeEndpoint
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
        ["READ_REPLICA"] = "",
        ["ZONE"] = "",
        ["SHARD"] = "",
        ["SHARDS"] = "",
        ["PEER_URL"] = "",
        ["PREFERRED_LEADER"] = "",
        ["PUBLIC_URL"] = "",
        ["WRITE_QUORUM"] = "",
        ["MIN_DELAY_MS"] = "0",
        ["MAX_DELAY_MS"] = "0",
        ["ELECTION_TIMEOUT_MS"] = "6000", // The nodes of all tests share one process, which holds any of them up.
        ["WRITE_TIMEOUT_MS"] = $"{WriteTimeoutMs}",
        ["CLUSTER_SECRET"] = "",
        ["CLUSTER_SECRET_FILE"] = "",
        ["PROTECTED_MODE"] = "",
        ["PUBLISHED_ADDRESS"] = "",
        ["ALLOWED_HOSTS"] = "",
        ["TLS_CERT_FILE"] = "",
        ["TLS_KEY_FILE"] = "",
        ["TLS_CA_CERT_FILE"] = "",
        ["REDIS_PORT"] = "",
        ["REDIS_PUBLIC_PORT"] = "",
        ["REDIS_PASSWORD"] = "",
        ["REDIS_IDLE_TIMEOUT_SECONDS"] = "",
        ["COMMAND_TIMEOUT_MS"] = "",
        ["TCP_KEEPALIVE_SECONDS"] = "",
        ["LOGIN_TIMEOUT_MS"] = "600000", // A busy machine can delay a login for long.
        ["ALLOW_FLUSH"] = "false", // Tests share clusters.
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

    protected InProcessHost(string id, WebApplication app)
        : base(id, new Uri(app.Urls.First()), GetRedisPort(app), CreateTlsOptions()) => _app = app;

    public IServiceProvider Services => _app.Services;

    /// <summary>Stops gracefully, which releases the ports and closes the database.</summary>
    public override async ValueTask DisposeAsync()
    {
        if (IsRunning)
        {
            await base.DisposeAsync();
            await _app.StopAsync();
            await _app.DisposeAsync();
        }

        GC.SuppressFinalize(this);
    }

    /// <summary>Returns the test defaults and some settings as arguments, without those of other programs.</summary>
    internal static string[] CreateArguments(Servers server, IEnumerable<KeyValuePair<string, string>> settings) =>
    [
        .. DefaultSettings.Concat(settings)
            .Where(setting => Settings.Find(setting.Key)?.ReadBy.HasFlag(server) != false)
            .Select(setting => $"--{setting.Key}={setting.Value}"),
    ];

    /// <summary>Builds an application from command-line arguments, and returns once it is listening.</summary>
    /// <param name="settings">Environment variables, which override the test defaults and earlier entries.</param>
    protected static async Task<WebApplication> StartApplicationAsync(
        Servers server, Func<string[], WebApplication> build, IEnumerable<KeyValuePair<string, string>> settings)
    {
        var app = build(CreateArguments(server, settings));
        try
        {
            await app.StartAsync();
            return app;
        }
        catch
        {
            await app.DisposeAsync();
            throw;
        }
    }

    private static int GetRedisPort(WebApplication app) =>
        int.TryParse(app.Configuration["REDIS_PORT"], CultureInfo.InvariantCulture, out var port) ? port : 0;

    // Tests also query nodes whose certificates are deliberately invalid, so the clients accept any.
    private static SslClientAuthenticationOptions CreateTlsOptions() => new()
    {
        TargetHost = "127.0.0.1",
        RemoteCertificateValidationCallback = static (_, certificate, _, _) => certificate is not null,
    };
}
