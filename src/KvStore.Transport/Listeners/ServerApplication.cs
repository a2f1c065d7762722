using System.Diagnostics.Metrics;
using System.Net.Security;
using KvStore.Client;
using Microsoft.AspNetCore.Connections;

namespace KvStore.Transport;

/// <summary>The steps of startup that a node and a proxy have in common.</summary>
public static class ServerApplication
{
    private static readonly string[] AddressSections = ["urls", "http_ports", "https_ports", "Kestrel:Endpoints"];

    /// <summary>Configures Kestrel for the HTTP API.</summary>
    /// <param name="defaultPort">The port of localhost on which to listen, unless an address is configured.</param>
    /// <param name="configureTls">Adds to the options of each TLS handshake.</param>
    public static void UseApiServer(
        this WebApplicationBuilder builder,
        int defaultPort,
        Certificates? certificates,
        Action<ConnectionContext, SslServerAuthenticationOptions>? configureTls = null)
    {
        // With HTTP/2, one connection could have a hundred requests, and their compressed headers would take memory
        // before any code of ours could count it. Clients that offer HTTP/2 fall back.
        builder.Configuration["Kestrel:EndpointDefaults:Protocols"] = "Http1";
        foreach (var endpoint in builder.Configuration.GetSection("Kestrel:Endpoints").GetChildren())
        {
            endpoint["Protocols"] = "Http1";
        }

        builder.WebHost.UseKestrelHttpsConfiguration();
        builder.WebHost.ConfigureKestrel(kestrel =>
        {
            kestrel.AddServerHeader = false;
            kestrel.ConfigureEndpointDefaults(static endpoint => endpoint.UseAdmission());

            // A client must be able to name the longest key.
            kestrel.Limits.MaxRequestLineSize = ApiLimits.MaxTargetBytes;
            kestrel.Limits.MaxRequestHeadersTotalSize = ApiLimits.MaxHeaderBytes;

            // By default Kestrel rejects a non-ASCII header byte without an explanation.
            kestrel.RequestHeaderEncodingSelector = static _ => Encoding.Latin1;
            if (certificates?.LocalCertificate is null)
            {
                return;
            }

            kestrel.ConfigureHttpsDefaults(https =>
            {
                https.ServerCertificateSelector = (_, _) => certificates.LocalCertificate!.TargetCertificate;
                https.OnAuthenticate = (connection, tls) =>
                {
                    tls.ServerCertificateSelectionCallback = null;
                    tls.ServerCertificateContext = certificates.LocalCertificate;
                    configureTls?.Invoke(connection, tls);
                };
            });
        });

        var settings = AddressSections.SelectMany(name => builder.Configuration.GetSection(name).AsEnumerable());
        if (settings.All(setting => string.IsNullOrWhiteSpace(setting.Value)))
        {
            builder.WebHost.UseUrls($"http://localhost:{defaultPort}");
        }
    }

    /// <summary>Registers the transports for HTTP and Redis, and the limits that their connections share.</summary>
    public static void AddConnections(this IServiceCollection services, ConnectionOptions options)
    {
        services.AddSingleton(options);
        services.AddSingleton(
            provider => ActivatorUtilities.CreateInstance<MemoryBudget>(provider, options.ClientMemoryBytes));
        services.AddSingleton(provider => ActivatorUtilities.CreateInstance<Admission>(provider, options.LoginTimeout));
        services.AddSingleton(_ => new SocketThreads(!options.UsesRuntimeSockets));
        services.AddSingleton(new TcpKeepAlive(options.KeepAliveSeconds));
        services.AddSingleton<IConnectionListenerFactory, ListenerFactory>();
        services.AddSingleton<ListenerFactory>();
    }

    /// <summary>Adds the middleware of <see cref="HttpMemory"/>, which must precede all that serves requests.</summary>
    public static void UseHttpMemory(this IApplicationBuilder app) => app.Use(HttpMemory.ServeAsync);

    /// <summary>
    /// Logs the server's addresses once it has started, and reports the expiry and the failed reloads of its TLS
    /// certificate.
    /// </summary>
    public static void ReportListeners(this WebApplication app, Certificates? certificates)
    {
        app.Lifetime.ApplicationStarted.Register(() => app.Logger.Listening(string.Join(", ", app.Urls)));
        if (certificates is null)
        {
            return;
        }

        certificates.OnReloadFailed = app.Logger.CertificateReloadFailed;
        app.Services.GetRequiredService<IMeterFactory>().Create("KvStore.Tls").CreateObservableGauge(
            "kvstore.tls.certificate.expiry_timestamp",
            () => MeasureExpiry(certificates),
            unit: "s",
            description: "Unix time at which the TLS certificate or one of its intermediates expires.");
    }

    private static Measurement<long>[] MeasureExpiry(Certificates certificates)
    {
        if (certificates.LocalCertificate is not { } local)
        {
            return [];
        }

        var expiry = local.IntermediateCertificates
            .Append(local.TargetCertificate)
            .Min(certificate => certificate.NotAfter);
        return [new Measurement<long>(new DateTimeOffset(expiry).ToUnixTimeSeconds())];
    }
}
