using KvStore.Client;
using KvStore.Transport;

namespace KvStore.Proxy;

/// <summary>
/// The composition root of a proxy, the stateless process that serves the primary endpoint: it relays Redis and HTTP
/// clients to whichever node is the leader.
/// </summary>
public static class ProxyApplication
{
    /// <summary>Builds a proxy from environment variables and <paramref name="args"/>.</summary>
    /// <param name="time">The clock of the timeouts that wait for a leader. The default is the system's.</param>
    /// <exception cref="SettingsException">A setting is missing or invalid.</exception>
    public static WebApplication Build(string[] args, CommandClassifier commands, TimeProvider? time = null)
    {
        var builder = WebApplication.CreateSlimBuilder(SettingArguments.Translate(args, Servers.Proxy));
        var options = ProxyOptions.Read(builder.Configuration);
        builder.AddServiceDefaults();
        builder.UseApiServer(ProxyOptions.DefaultHttpPort, options.Certificates);
        builder.Services.AddSingleton(options);
        builder.Services.AddSingleton(commands);
        builder.Services.AddSingleton(time ?? TimeProvider.System);
        builder.Services.AddConnections(options.Connections);
        builder.Services.AddSingleton<HttpRelay>();
        builder.Services.AddSingleton<ProxyMetrics>();
        builder.Services.AddSingleton<LeaderTracker>();
        builder.Services.AddHostedService(provider => provider.GetRequiredService<LeaderTracker>());
        builder.Services.AddSingleton<RedisEndpoint>();
        builder.Services.AddHostedService(provider => provider.GetRequiredService<RedisEndpoint>());

        var app = builder.Build();
        app.ReportIgnoredSettings();
        app.ReportListeners(options.Certificates);
        app.UseHttpMemory();
        app.UseAdmission(proxyToken: null);
        app.UseHttpRelay();
        return app;
    }
}
