using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Serialization;
using KvStore.Node.Configuration;
using KvStore.Node.Http;
using KvStore.Node.Listeners;
using KvStore.Node.Peers;
using KvStore.Node.Redis.Acl;
using KvStore.Node.Redis.Connection;
using KvStore.Node.Redis.Monitoring;
using KvStore.Node.Redis.PubSub;
using KvStore.Node.Replication;
using KvStore.Node.Telemetry;
using KvStore.Node.Transport;
using KvStore.ServiceDefaults.Configuration;
using KvStore.Storage;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Https;

namespace KvStore.Node;

/// <summary>Puts a node together: one process, one store, and any role that the cluster gives it.</summary>
internal static class NodeApplication
{
    private const int MaxUnsentHttpBytes = 64 << 10;

    /// <summary>
    /// Builds the node that the environment, or <paramref name="args"/> (such as <c>--NODE_ID=leader</c>), describes.
    /// </summary>
    /// <exception cref="Microsoft.Extensions.Options.OptionsValidationException">
    /// A setting is missing or out of its range.
    /// </exception>
    /// <exception cref="StorageException">The store cannot be opened, or is another node's.</exception>
    public static WebApplication Build(string[] args)
    {
        // Options are bound once, so no file is watched: a watcher would also see every write below the working
        // directory.
        var builder = WebApplication.CreateSlimBuilder(["--hostBuilder:reloadConfigOnChange=false", .. args]);
        var options = NodeOptions.Read(builder.Configuration);
        builder.AddServiceDefaults();
        builder.WebHost.ConfigureKestrel(kestrel =>
        {
            kestrel.AddServerHeader = false;
            // Or any other byte in a header is refused without a word.
            kestrel.RequestHeaderEncodingSelector = static _ => Encoding.Latin1;
        });
        builder.WebHost.UseKestrelHttpsConfiguration();
        builder.UseDefaultAddress(options);
        builder.Services.AddNode(options);

        var app = builder.Build();
        app.Logger.StoreOpened(
            options.NodeId, app.Services.GetRequiredService<ReplicationLoop>().Status.StoreId, options.DataDirectory);
        app.Logger.ClientLimit(ClientConnections.MaxClients, ClientConnections.MaxOpenFiles);
        if (options.ClusterSecret is null)
        {
            app.Logger.NoClusterSecret();
        }

        if (options.Certificates is { } certificates)
        {
            certificates.OnReloadFailed = app.Logger.CertificateReloadFailed;
        }

        app.Lifetime.ApplicationStarted.Register(() => app.Logger.Listening(string.Join(", ", app.Urls)));
        app.UseProblemDetails();
        app.UseRequestRewriting();
        app.UseRouting();
        app.MapDefaultEndpoints(mapHealth: false);
        app.MapOpenApi("/openapi/v1.json");
        app.MapClusterEndpoints();
        app.MapReadEndpoints();
        WriteEndpoints.Map(app);
        WatchEndpoint.Map(app);
        app.MapWriteReportEndpoints();
        app.MapConfigEndpoints();
        app.MapAdminEndpoints();
        app.MapReplicateEndpoint();
        return app;
    }

    private static void AddNode(this IServiceCollection services, NodeOptions options)
    {
        services.AddSingleton(options);
        services.AddSingleton(TimeProvider.System);
        services.AddSingleton(_ => new SocketThreads(!options.UsesRuntimeSockets));
        if (!options.UsesRuntimeSockets)
        {
            services.AddSingleton<IConnectionListenerFactory>(
                provider => ActivatorUtilities.CreateInstance<SocketTransport>(provider, MaxUnsentHttpBytes));
        }

        services.AddSingleton<ReplicationLoop>();
        services.AddSingleton<PubSubRelay>();
        services.AddSingleton<PeerConnectionManager>();
        services.AddHostedService(provider => provider.GetRequiredService<PeerConnectionManager>());
        services.AddSingleton<ClientConnections>();
        services.AddOptions<KestrelServerOptions>()
            .Configure<ClientConnections>(static (kestrel, clients) => kestrel.ConfigureEndpointDefaults(
                endpoint => endpoint.Use(next =>
                    connection => clients.ServeHttpAsync(connection, next, PeerConnectionManager.Protocol))));
        services.AddOptions<KestrelServerOptions>()
            .Configure(kestrel => kestrel.ConfigureHttpsDefaults(https => UseTls(https, options)));
        services.AddSingleton<UserStore>();
        services.AddSingleton<PubSubBroker>();
        services.AddSingleton<ServerStatistics>();
        services.AddSingleton<RedisListener>();
        services.AddHostedService(provider => provider.GetRequiredService<RedisListener>());
        services.AddSingleton<NodeMetrics>();
        services.AddSingleton<StateStreamer>();
        services.AddSingleton<WriteEndpoints>();
        services.AddSingleton<WatchEndpoint>();
        services.ConfigureHttpJsonOptions(json =>
        {
            json.SerializerOptions.NumberHandling = JsonNumberHandling.Strict;
            ApiJson.Configure(json.SerializerOptions);
        });
        services.AddOpenApiDocument();

        // Writes in flight get their answer before the process ends.
        services.Configure<HostOptions>(host => host.ShutdownTimeout = options.WriteTimeout + TimeSpan.FromSeconds(5));
    }

    // Other nodes show a certificate, and hear in words what is wrong with it: see PeerLinks. Clients need none.
    private static void UseTls(HttpsConnectionAdapterOptions https, NodeOptions options)
    {
        if (options.Certificates is { LocalCertificate: not null } certificates)
        {
            https.ServerCertificateSelector = (_, _) => certificates.LocalCertificate!.TargetCertificate;
            https.OnAuthenticate = (connection, tls) =>
            {
                tls.ServerCertificateSelectionCallback = null;
                tls.ServerCertificateContext = certificates.LocalCertificate;
                tls.ClientCertificateRequired = true; // It is asked for; whoever shows none comes in as well.
                tls.RemoteCertificateValidationCallback = (_, shown, chain, _) =>
                {
                    connection.Features.Set(RemoteCertificate.From(shown, chain));
                    return shown is null or X509Certificate2;
                };
            };
        }
    }

    // Where nothing says otherwise, the ports of the contract.
    private static void UseDefaultAddress(this WebApplicationBuilder builder, NodeOptions options)
    {
        string[] settings = ["urls", "http_ports", "https_ports", "Kestrel:Endpoints"];
        var values = settings.SelectMany(name => builder.Configuration.GetSection(name).AsEnumerable());
        if (values.All(setting => string.IsNullOrWhiteSpace(setting.Value)))
        {
            builder.WebHost.UseUrls(
                $"http://localhost:{8000 + options.Nodes.TakeWhile(node => node != options.NodeId).Count()}");
        }
    }
}
