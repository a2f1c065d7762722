using System.Diagnostics.Metrics;
using KvStore.Client.Configuration;
using KvStore.Node.Configuration;
using KvStore.Node.Listeners;
using KvStore.Node.Proxy.Redis;
using KvStore.Node.Telemetry;
using KvStore.Node.Transport;

namespace KvStore.Node.Proxy;

/// <summary>
/// The composition root of a proxy, the stateless process that serves the primary endpoint: it relays Redis and HTTP
/// clients to whichever node is the leader.
/// </summary>
internal static class ProxyApplication
{
    /// <summary>Builds a proxy from environment variables and <paramref name="args"/>.</summary>
    /// <exception cref="SettingsException">A setting is missing or invalid.</exception>
    public static WebApplication Build(string[] args)
    {
        var builder = WebApplication.CreateSlimBuilder(["--hostBuilder:reloadConfigOnChange=false", .. args]);
        var options = ProxyOptions.Read(builder.Configuration);
        builder.AddServiceDefaults();
        builder.UseDefaultPort(ProxyOptions.DefaultHttpPort);
        builder.AddHttpRelay(options);
        builder.Services.AddSingleton(options);
        builder.Services.AddSingleton(TimeProvider.System);
        builder.Services.AddSingleton(_ => new SocketThreads(!options.UsesRuntimeSockets));
        builder.Services.AddSingleton<ProxyMetrics>();
        builder.Services.AddSingleton<LeaderTracker>();
        builder.Services.AddHostedService(provider => provider.GetRequiredService<LeaderTracker>());
        builder.Services.AddSingleton<RedisBinding>();
        builder.Services.AddHostedService<RedisEndpoint>();

        var app = builder.Build();
        if (options.Certificates is { } certificates)
        {
            certificates.OnReloadFailed = app.Logger.CertificateReloadFailed;
            app.Services.GetRequiredService<IMeterFactory>().ObserveCertificate(certificates);
        }

        app.Lifetime.ApplicationStarted.Register(() => app.Logger.Listening(string.Join(", ", app.Urls)));
        app.UseHttpRelay();
        return app;
    }
}
