using System.Net.Security;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Serialization;
using KvStore.Client;
using KvStore.Node.Backups;
using KvStore.Node.Configuration;
using KvStore.Node.Http;
using KvStore.Node.Integrity;
using KvStore.Node.Listeners;
using KvStore.Node.Peers;
using KvStore.Node.Redis;
using KvStore.Node.Replication;
using KvStore.Node.Runtime;
using KvStore.Node.Sharding;
using KvStore.Node.Telemetry;
using KvStore.Storage;
using KvStore.Transport;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Node;

/// <summary>The composition root of a node. Every node is built alike; Raft determines its role at run time.</summary>
internal static class NodeApplication
{
    /// <summary>
    /// Builds a node from environment variables and <paramref name="args"/>, such as <c>--NODE_ID=leader</c>.
    /// </summary>
    /// <param name="configureServices">Runs after the node's own registrations, so that tests can replace one.</param>
    /// <exception cref="SettingsException">A setting is missing or invalid.</exception>
    /// <exception cref="StorageException">The store cannot be opened, or belongs to another node.</exception>
    /// <exception cref="IOException">The process's limit of open files is too low for a node.</exception>
    public static WebApplication Build(string[] args, Action<IServiceCollection>? configureServices = null)
    {
        var builder = WebApplication.CreateSlimBuilder(SettingArguments.Translate(args, Servers.Node));
        var options = NodeOptions.Read(builder.Configuration);
        if (ClientLimits.MaxOpenFiles <= ClientLimits.ReservedFiles)
        {
            throw new IOException(
                $"The limit of open files is {ClientLimits.MaxOpenFiles}, "
                + $"but a node needs more than {ClientLimits.ReservedFiles}: raise the limit (ulimit -n).");
        }

        builder.AddServiceDefaults();
        var defaultPort = NodeOptions.FirstDefaultPort + options.NodeIndex;
        builder.UseApiServer(defaultPort, options.Certificates, RequestCertificate);
        builder.Services.AddNode(options);
        configureServices?.Invoke(builder.Services);

        var app = builder.Build();
        app.Services.StartReplica();
        app.Logger.StoreOpened(
            options.NodeId, app.Services.GetRequiredService<NodeStatus>().Current.StoreId, options.DataDirectory);
        app.Logger.ClientLimit(app.Services.GetRequiredService<Admission>().MaxClients, ClientLimits.MaxOpenFiles);
        if (options is { IsProtected: true, RedisPassword: null })
        {
            app.Logger.ProtectedModeIsOn();
        }
        else if (options is { IsProtected: false, AuthenticatesPeers: false })
        {
            app.Logger.NoClusterSecret();
        }

        app.ReportIgnoredSettings();
        app.ReportListeners(options.Certificates);
        app.UseHttpMemory();
        app.UseAdmission(options.PeerToken);
        app.UseProblemDetails();
        app.UseRequestRewriting();
        app.UseStoreAvailability();
        app.UseRouting();
        app.Use(app.Services.GetRequiredService<WriteEndpoints>().RejectOnFollowerAsync);
        app.Use(EndpointInput.CheckAsync);
        app.MapDefaultEndpoints(mapHealth: false);
        app.MapOpenApi("/openapi/v1.json").AddEndpointFilter(async (context, next) =>
        {
            await Task.Yield(); // Generating the document would hold up a socket thread, and its heartbeats.
            return await next(context);
        });
        app.MapClusterEndpoints();
        app.MapReadEndpoints();
        WriteEndpoints.Map(app);
        WatchEndpoint.Map(app);
        app.MapWriteReportEndpoints();
        app.MapConfigEndpoints();
        app.MapEvictionEndpoints();
        app.MapReplicateEndpoint();

        var admin = app.MapGroup("/admin").RequireClusterSecret();
        admin.MapAdminEndpoints();
        admin.MapDataEndpoints();
        admin.MapMemberEndpoints();
        admin.MapRecoveryEndpoints();
        admin.MapScrubEndpoints();
        admin.MapSlowLogEndpoint();
        app.UseSharding(admin);
        return app;
    }

    private static void AddNode(this IServiceCollection services, NodeOptions options)
    {
        services.AddSingleton(options);
        services.AddSingleton(BootTimeProvider.Instance);
        services.AddConnections(options.Connections);
        services.AddReplica(options);
        services.AddSingleton<BackupService>();
        services.AddHostedService(provider => provider.GetRequiredService<BackupService>()); // It stops last.
        services.AddSingleton<PubSubRelay>();
        services.AddSingleton<PeerQueries>();
        services.AddHostedService(provider => provider.GetRequiredService<PeerQueries>());
        services.AddSingleton<NodeHttpClient>();
        services.AddSingleton<PeerIpCache>();
        services.AddSingleton<PeerConnectionManager>();
        services.AddSingleton<AdvertisedAddresses>();
        services.AddSingleton<Handshaker>();
        services.AddSingleton<PeerAcceptor>();
        services.AddSingleton<PeerDialer>();
        services.AddHostedService<NodeLifecycle>();
        services.AddHostedService<JoinService>();
        services.AddSingleton<ClientConnections>();
        services.AddSingleton(BuiltInCommands.Table);
        services.AddSingleton<UserStore>();
        services.AddSingleton<PubSubBroker>();
        services.AddSingleton<ServerStatistics>();
        services.AddSingleton<IInfoReport, InfoReport>();
        services.AddSingleton<RedisServer>();
        services.AddSingleton<RedisListener>();
        services.AddHostedService(provider => provider.GetRequiredService<RedisListener>());
        services.AddSingleton<FileScrubber>();
        services.AddHostedService(provider => provider.GetRequiredService<FileScrubber>());
        services.AddSingleton<StopAnnouncement>();
        services.AddSingleton<StateStreamer>();
        services.AddSingleton<WriteEndpoints>();
        services.AddSingleton<WatchEndpoint>();
        services.AddSharding(options, ScriptCache.Import);
        services.ConfigureHttpJsonOptions(json =>
        {
            json.SerializerOptions.NumberHandling = JsonNumberHandling.Strict;
            ApiJson.Configure(json.SerializerOptions);
        });
        services.AddOpenApiDocument();

        // Leaves enough time for the writes in flight to complete before the process exits.
        services.Configure<HostOptions>(host => host.ShutdownTimeout = options.WriteTimeout + TimeSpan.FromSeconds(5));
    }

    // Peers present a client certificate, and ordinary clients do not. The TLS handshake accepts both.
    // PeerAcceptor validates a peer's certificate afterwards, when it can respond with an error message.
    private static void RequestCertificate(ConnectionContext connection, SslServerAuthenticationOptions tls)
    {
        tls.ClientCertificateRequired = true; // Only requests a certificate; the callback accepts its absence.
        tls.RemoteCertificateValidationCallback = (_, certificate, chain, _) =>
        {
            connection.Features.Set(RemoteCertificate.From(certificate, chain));
            return certificate is null or X509Certificate2;
        };
    }
}
