using System.Diagnostics.Metrics;
using KvStore.Client.Configuration;

namespace KvStore.Node.Telemetry;

/// <summary>The metric for the TLS certificate of a node or a proxy.</summary>
internal static class CertificateMetrics
{
    /// <summary>Creates the gauge of the certificate's expiry, which has no value without a certificate.</summary>
    public static void ObserveCertificate(this IMeterFactory factory, Certificates certificates) =>
        factory.Create("KvStore.Tls").CreateObservableGauge(
            "kvstore.tls.certificate.expiry_timestamp",
            () => MeasureExpiry(certificates),
            unit: "s",
            description: "Unix time at which the TLS certificate or one of its intermediates expires.");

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
