using System.Net.Security;
using System.Security.Cryptography.X509Certificates;

namespace KvStore.Client;

/// <summary>The certificates that the remote side presented during a TLS handshake.</summary>
/// <param name="Leaf">The remote side's own certificate.</param>
/// <param name="Intermediates">The intermediate certificates sent along with the leaf, if any.</param>
public sealed record RemoteCertificate(X509Certificate2 Leaf, X509Certificate2Collection Intermediates)
{
    /// <summary>Captures the arguments of a <see cref="RemoteCertificateValidationCallback"/>.</summary>
    /// <returns>Null if the remote side presented no certificate.</returns>
    public static RemoteCertificate? From(X509Certificate? certificate, X509Chain? chain) =>
        certificate is X509Certificate2 leaf ? new(leaf, new(chain?.ChainPolicy.ExtraStore ?? [])) : null;
}
