using System.Diagnostics.Metrics;
using KvStore.Client;
using KvStore.Transport;
using KvStore.Web.Cluster;
using KvStore.Web.Components;
using Microsoft.AspNetCore.DataProtection;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using OpenTelemetry.Instrumentation.AspNetCore;

namespace KvStore.Web;

/// <summary>Builds the Blazor Server application that serves the cluster page.</summary>
internal static partial class WebApp
{
    /// <summary>The port to listen on if none is configured.</summary>
    public const int DefaultPort = 8010;

    private const string RequestLogCategory = "Microsoft.AspNetCore.Hosting.Diagnostics";

    /// <summary>Builds the application from environment variables and command-line arguments.</summary>
    /// <param name="args">Settings that override the environment, such as <c>--NODES=…</c>.</param>
    /// <exception cref="SettingsException">A setting is invalid.</exception>
    public static WebApplication Build(string[] args)
    {
        var builder = WebApplication.CreateBuilder(new WebApplicationOptions
        {
            Args = SettingArguments.Translate(args, Servers.Page),
            ApplicationName = typeof(WebApp).Assembly.GetName().Name,
            ContentRootPath = AppContext.BaseDirectory,
        });
        var options = WebOptions.Read(builder.Configuration);
        RequireCertificateForHttps(builder.Configuration, options);
        builder.AddServiceDefaults();
        builder.WebHost.UseStaticWebAssets(); // Needed when running from the build output instead of a published app.
        builder.WebHost.ConfigureKestrel(kestrel => ConfigureServer(kestrel, options.Certificates));
        if (builder.Configuration["urls"] is null && builder.Configuration["http_ports"] is null)
        {
            builder.WebHost.UseUrls($"http://localhost:{DefaultPort}");
        }

        builder.Services.AddSingleton(options);
        builder.Services.AddSingleton(new ClusterDiscovery(options.Seeds));
        builder.Services.AddSingleton(new LoginThrottle(TimeProvider.System));
        builder.Services.AddSingleton(provider =>
            new LoginMiddleware(options, provider.GetRequiredService<LoginThrottle>(), TimeProvider.System));
        builder.Services.AddSingleton<ClusterMonitor>();
        builder.Services.AddHostedService(provider => provider.GetRequiredService<ClusterMonitor>());
        builder.Services.AddSingleton<ShardMonitors>();
        builder.Services.AddHostedService(provider => provider.GetRequiredService<ShardMonitors>());
        builder.Services.AddHostedService(provider =>
        {
            var monitor = provider.GetRequiredService<ClusterMonitor>();
            return new ReadyAnnouncer(options, () => monitor.Current, TimeProvider.System, Console.Out)
            {
                IsSharded = () => monitor.Shards is not null,
                GetDownNodesOfOtherShards = provider.GetRequiredService<ShardMonitors>().GetDownNodes,
            };
        });
        builder.Services.AddRazorComponents()
            .AddInteractiveServerComponents()
            .AddHubOptions(hub => hub.MaximumReceiveMessageSize = 1 << 20); // An edited value arrives as one message.
        AddNodeClient(builder.Services, options);

        // Data protection only covers Blazor circuits, which do not outlive the process. After a restart a browser may
        // send data protected with the previous keys; the resulting log messages are harmless.
        builder.Services.AddDataProtection().UseEphemeralDataProtectionProvider();
        builder.Logging.AddFilter("Microsoft.AspNetCore.DataProtection", LogLevel.Error);
        builder.Logging.AddFilter("Microsoft.AspNetCore.Antiforgery", LogLevel.None);
        builder.Services.PostConfigure<LoggerFilterOptions>(SuppressRequestLog);

        // An open page reconnects immediately, which would delay shutdown for the whole default timeout.
        builder.Services.Configure<HostOptions>(host => host.ShutdownTimeout = TimeSpan.FromSeconds(2));

        // The page renders several times per second, so tracing it would only produce noise.
        builder.Services.PostConfigure<AspNetCoreTraceInstrumentationOptions>(tracing =>
        {
            tracing.EnableAspNetCoreSignalRSupport = false;
            tracing.EnableRazorComponentsSupport = false;
            tracing.Filter = _ => false;
        });

        var app = builder.Build();
        app.ReportIgnoredSettings();
        options.Certificates?.OnReloadFailed = reason => LogCertificateReloadFailed(app.Logger, reason);
        app.Services.GetRequiredService<LoginThrottle>()
            .Observe(app.Services.GetRequiredService<IMeterFactory>().Create(LoginThrottle.MeterName));
        app.Use(app.Services.GetRequiredService<LoginMiddleware>().InvokeAsync);
        app.MapDefaultEndpoints();
        app.MapStaticAssets();

        // Antiforgery tokens are unnecessary because the browser never posts a form.
        app.MapRazorComponents<App>().AddInteractiveServerRenderMode().DisableAntiforgery();
        if (!options.IsTokenConfigured)
        {
            app.Lifetime.ApplicationStarted.Register(() => PrintLoginLink(app, options));
        }

        return app;
    }

    private static void RequireCertificateForHttps(ConfigurationManager configuration, WebOptions options)
    {
        var usesHttps = configuration["urls"] is { Length: > 0 } urls
            ? urls.Contains("https://", StringComparison.OrdinalIgnoreCase)
            : !string.IsNullOrEmpty(configuration["https_ports"]);
        var hasCertificate = options.Certificates?.LocalCertificate is not null
            || configuration.GetSection("Kestrel:Certificates:Default").Exists();
        if (usesHttps && !hasCertificate)
        {
            throw new SettingsException(
            [
                "The page has an https:// address but no certificate. Set TLS_CERT_FILE and TLS_KEY_FILE, or give "
                + "ASPNETCORE_URLS an http:// address.",
            ]);
        }
    }

    private static void ConfigureServer(KestrelServerOptions kestrel, Certificates? certificates)
    {
        kestrel.AddServerHeader = false;

        // With HTTP/2, one connection could queue a hundred guesses.
        kestrel.ConfigureEndpointDefaults(static endpoint => endpoint.Protocols = HttpProtocols.Http1);
        if (certificates?.LocalCertificate is null)
        {
            return;
        }

        kestrel.ConfigureHttpsDefaults(https =>
        {
            https.ServerCertificateSelector = (_, _) => certificates.LocalCertificate!.TargetCertificate;
            https.OnAuthenticate = (_, tls) =>
            {
                tls.ServerCertificateSelectionCallback = null;
                tls.ServerCertificateContext = certificates.LocalCertificate; // This includes the intermediates.
            };
        });
    }

    // The log of requests has their URLs, and that of a login has the token. A provider that has any rule of its own
    // ignores the general ones.
    private static void SuppressRequestLog(LoggerFilterOptions filters)
    {
        foreach (var provider in filters.Rules.Select(rule => rule.ProviderName).Append(null).Distinct().ToList())
        {
            filters.Rules.Add(new LoggerFilterRule(provider, RequestLogCategory, LogLevel.Warning, filter: null));
        }
    }

    // A logger would also send the token to the telemetry collector.
    private static void PrintLoginLink(WebApplication app, WebOptions options)
    {
        var address = options.PublicUrl?.GetLeftPart(UriPartial.Authority)
            ?? app.Urls.First().Replace("[::]", "localhost");
        Console.WriteLine($"Log in to the cluster page at {address}/login?t={options.Token}");
    }

    private static void AddNodeClient(IServiceCollection services, WebOptions options)
    {
        // The factory adds service discovery.
        services.AddHttpClient(nameof(NodeClient))
            .RemoveAllLoggers()
            .SetHandlerLifetime(Timeout.InfiniteTimeSpan)
            .ConfigurePrimaryHttpMessageHandler(() =>
            {
                var handler = NodeClient.CreateHandler(options.Certificates);
                handler.PooledConnectionLifetime = TimeSpan.FromMinutes(2); // A host name can get another address.
                handler.MaxResponseDrainSize = 0; // A watch that is abandoned must free its slot on the node.
                return handler;
            })
            .AddResilienceHandler("reads", Retries.AddReadRetries);
        services.AddSingleton(provider =>
            new NodeClient(provider.GetRequiredService<IHttpClientFactory>().CreateClient(nameof(NodeClient)))
            {
                Credentials = options.Credentials,
                Guard = new(options.Seeds.Addresses),
                CredentialsHint = "Start this page with the nodes' CLUSTER_SECRET or CLUSTER_SECRET_FILE or, if they "
                    + "have neither, their REDIS_PASSWORD.",
                SuppressesTracing = true,
            });
    }

    [LoggerMessage(1, LogLevel.Error, "Failed to reload the TLS certificates. {Reason}")]
    private static partial void LogCertificateReloadFailed(ILogger logger, string reason);
}
