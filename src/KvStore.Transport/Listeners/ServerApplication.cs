using System.Diagnostics.Metrics;
using KvStore.Client;

namespace KvStore.Transport;

/// <summary>The steps of startup that a node and a proxy have in common.</summary>
public static class ServerApplication
{
    private static readonly string[] AddressSections = ["urls", "http_ports", "https_ports", "Kestrel:Endpoints"];

    /// <summary>Configures Kestrel for the HTTP API.</summary>
    /// <param name="defaultPort">The port of localhost on which to listen, unless an address is configured.</param>
    public static void UseApiServer(this WebApplicationBuilder builder, int defaultPort)
    {
        builder.WebHost.UseKestrelHttpsConfiguration();
        builder.WebHost.ConfigureKestrel(kestrel =>
        {
            kestrel.AddServerHeader = false;

            // A client must be able to name the longest key. In HTTP/2, the target is one of the headers.
            kestrel.Limits.MaxRequestLineSize = ApiLimits.MaxTargetBytes;
            kestrel.Limits.Http2.MaxRequestHeaderFieldSize = ApiLimits.MaxTargetBytes;
            kestrel.Limits.MaxRequestHeadersTotalSize += ApiLimits.MaxTargetBytes;

            // By default Kestrel rejects a non-ASCII header byte without an explanation.
            kestrel.RequestHeaderEncodingSelector = static _ => Encoding.Latin1;
        });

        var settings = AddressSections.SelectMany(name => builder.Configuration.GetSection(name).AsEnumerable());
        if (settings.All(setting => string.IsNullOrWhiteSpace(setting.Value)))
        {
            builder.WebHost.UseUrls($"http://localhost:{defaultPort}");
        }
    }

    /// <summary>Registers the process's <see cref="MemoryBudget"/>.</summary>
    public static void AddMemoryBudget(this IServiceCollection services, long limitBytes) => services.AddSingleton(
        provider => ActivatorUtilities.CreateInstance<MemoryBudget>(provider, limitBytes, TimeProvider.System));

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
