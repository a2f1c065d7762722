using System.Net.Http.Headers;
using System.Security.Cryptography;
using KvStore.Client;
using KvStore.Transport;

namespace KvStore.Web;

/// <summary>The cluster page's settings, read and validated once at startup.</summary>
/// <param name="Seeds"><c>NODES</c> and <c>JOIN</c>: where the page starts to look for the cluster's members.</param>
/// <param name="Credentials">The credentials for admin requests, or null if the cluster has none.</param>
/// <param name="Certificates">The TLS certificates for nodes and browsers, or null if none are configured.</param>
/// <param name="Token">The token with which a browser logs in.</param>
/// <param name="IsTokenConfigured">False if the token was generated, in which case the login link is printed.</param>
/// <param name="AspireDashboard">The browser-facing URL of the Aspire dashboard, or null to omit links to it.</param>
/// <param name="AllowedHosts">The origins besides its own from which the page accepts requests.</param>
internal sealed record WebOptions(
    ClusterSeeds Seeds,
    AuthenticationHeaderValue? Credentials,
    Certificates? Certificates,
    string Token,
    bool IsTokenConfigured,
    Uri? AspireDashboard,
    AllowedHosts AllowedHosts)
{
    private const int GeneratedTokenLength = 32;

    /// <summary><c>PUBLIC_URL</c>: where a browser reaches the page; null for its listening address.</summary>
    public Uri? PublicUrl { get; init; }

    /// <summary><c>PRIMARY_URL</c>: the primary endpoint for HTTP clients. It is only displayed.</summary>
    public string? PrimaryUrl { get; init; }

    /// <summary><c>PRIMARY_REDIS_URL</c>: the primary endpoint for Redis clients. It is only displayed.</summary>
    public string? PrimaryRedisUrl { get; init; }

    /// <summary><c>READER_URL</c>: the reader endpoint. It is only displayed.</summary>
    public string? ReaderUrl { get; init; }

    /// <summary>Whether <c>REDIS_PASSWORD</c> is set, which clients of those two addresses then need.</summary>
    public bool HasPassword { get; init; }

    /// <summary>
    /// The content of <c>ASPIRE_DASHBOARD_TOKEN_FILE</c>, which the page creates for the dashboard to read; or null.
    /// </summary>
    public string? DashboardToken { get; init; }

    /// <summary>Returns the link to a trace in the dashboard; null without a trace or a dashboard.</summary>
    public Uri? GetTraceUrl(string? traceId) =>
        AspireDashboard is null || traceId is null ? null : new Uri(AspireDashboard, $"/traces/detail/{traceId}");

    /// <summary>Reads and validates the settings.</summary>
    /// <exception cref="SettingsException">A setting is invalid.</exception>
    public static WebOptions Read(IConfiguration configuration)
    {
        var settings = ServerSettings.Open(configuration, Servers.Page);
        var seeds = ClusterSeeds.Read(settings);
        var token = settings.GetString("WEB_TOKEN");
        var options = new WebOptions(
            seeds,
            settings.GetAdminCredentials(),
            Certificates.FromEnvironment(settings, TimeProvider.System),
            token ?? RandomNumberGenerator.GetHexString(GeneratedTokenLength),
            IsTokenConfigured: token is not null,
            settings.GetHttpUrl("ASPIRE_DASHBOARD_URL"),
            AllowedHosts.Read(settings))
        {
            PublicUrl = settings.GetHttpUrl("PUBLIC_URL"),
            PrimaryUrl = settings.GetString("PRIMARY_URL"),
            PrimaryRedisUrl = settings.GetString("PRIMARY_REDIS_URL"),
            ReaderUrl = settings.GetString("READER_URL"),
            HasPassword = settings.GetString("REDIS_PASSWORD") is [_, ..],
            DashboardToken = settings.GetSecretFromFile(
                "ASPIRE_DASHBOARD_TOKEN_FILE", "a file that the page can create and read"),
        };
        settings.ThrowIfInvalid();
        return options;
    }
}
