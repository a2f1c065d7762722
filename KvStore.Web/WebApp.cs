using System.Net.Http.Headers;
using KvStore.Web.Cluster;
using KvStore.Web.Components;
using Microsoft.AspNetCore.DataProtection;
using OpenTelemetry.Instrumentation.AspNetCore;

namespace KvStore.Web;

/// <summary>Puts the cluster page together.</summary>
internal static partial class WebApp
{
    /// <summary>Where it listens when nothing is configured.</summary>
    public const int DefaultPort = 8010;

    /// <summary>
    /// Builds the application that the environment, or <paramref name="args"/> (such as <c>--NODES=…</c>), describes.
    /// </summary>
    /// <exception cref="Microsoft.Extensions.Options.OptionsValidationException">
    /// A variable has a value that is not allowed.
    /// </exception>
    public static WebApplication Build(string[] args)
    {
        var builder = WebApplication.CreateBuilder(new WebApplicationOptions
        {
            Args = ["--hostBuilder:reloadConfigOnChange=false", .. args],
            ApplicationName = typeof(WebApp).Assembly.GetName().Name,
            ContentRootPath = AppContext.BaseDirectory,
        });
        var options = WebOptions.Read(builder.Configuration);
        builder.AddServiceDefaults();
        builder.WebHost.UseStaticWebAssets(); // Also when it runs from the build's output.
        builder.WebHost.ConfigureKestrel(kestrel => kestrel.AddServerHeader = false);
        if (builder.Configuration["urls"] is null && builder.Configuration["http_ports"] is null)
        {
            builder.WebHost.UseUrls($"http://localhost:{DefaultPort}");
        }

        builder.Services.AddSingleton(options);
        builder.Services.AddSingleton(options.Nodes);
        builder.Services.AddSingleton<LoginMiddleware>();
        builder.Services.AddSingleton<NodeClient>();
        builder.Services.AddSingleton<ClusterMonitor>();
        builder.Services.AddHostedService(provider => provider.GetRequiredService<ClusterMonitor>());
        builder.Services.AddRazorComponents().AddInteractiveServerComponents();

        // One call, one answer: who looks at the page wants to see a failure and not its third repetition. Each call
        // names its trace itself. Where a node sends a client on to is meant for browsers; this page may reach the same
        // node elsewhere.
        builder.Services.AddHttpClient(NodeClient.HttpClientName, client => client.DefaultRequestHeaders.Authorization =
                options.ClusterSecret is { } secret ? new AuthenticationHeaderValue("Bearer", secret) : null)
            .WithoutResilience().RemoveAllLoggers()
            .ConfigurePrimaryHttpMessageHandler(
                () => new SocketsHttpHandler
                {
                    ActivityHeadersPropagator = null,
                    AllowAutoRedirect = false,
                    ConnectCallback = options.Certificates is { } certificates ? certificates.ConnectAsync : null,
                });

        // What is protected is a live connection, which ends with the process. A browser may still bring what earlier
        // keys have protected.
        builder.Services.AddDataProtection().UseEphemeralDataProtectionProvider();
        builder.Logging.AddFilter("Microsoft.AspNetCore.DataProtection", LogLevel.Error);
        builder.Logging.AddFilter("Microsoft.AspNetCore.Antiforgery", LogLevel.None);

        // An open page connects anew at once, and would hold up the end.
        builder.Services.Configure<HostOptions>(host => host.ShutdownTimeout = TimeSpan.FromSeconds(2));

        // Nothing of this page is worth a trace: it is drawn several times a second.
        builder.Services.PostConfigure<AspNetCoreTraceInstrumentationOptions>(http =>
        {
            http.EnableAspNetCoreSignalRSupport = false;
            http.EnableRazorComponentsSupport = false;
            http.Filter = _ => false;
        });

        var app = builder.Build();
        app.Use(app.Services.GetRequiredService<LoginMiddleware>().GuardAsync);
        app.MapDefaultEndpoints();
        app.MapStaticAssets();
        // There is no form that the browser posts.
        app.MapRazorComponents<App>().AddInteractiveServerRenderMode().DisableAntiforgery();
        if (!options.IsTokenGiven)
        {
            app.Lifetime.ApplicationStarted.Register(
                () => LogLogin(app.Logger, app.Urls.First().Replace("[::]", "localhost"), options.Token));
        }

        return app;
    }

    [LoggerMessage(1, LogLevel.Information, "The cluster, live: {Address}/login?t={Token}")]
    private static partial void LogLogin(ILogger logger, string address, string token);
}
