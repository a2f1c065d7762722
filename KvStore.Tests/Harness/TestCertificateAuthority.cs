using System.Net;
using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace KvStore.Tests.Harness;

/// <summary>A certificate authority that issues node certificates as PEM files in a temporary directory.</summary>
internal sealed class TestCertificateAuthority : IDisposable
{
    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("kvstore-certificates-");
    private readonly ECDsa _key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
    private readonly X509Certificate2 _certificate;
    private readonly string _chainPem = ""; // An intermediate CA appends its own certificate to those it issues.

    /// <summary>Creates a self-signed root CA, or an intermediate CA signed by <paramref name="root"/>.</summary>
    public TestCertificateAuthority(string name, TestCertificateAuthority? root = null)
    {
        var now = DateTimeOffset.UtcNow;
        var request = new CertificateRequest($"CN={name}", _key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(X509BasicConstraintsExtension.CreateForCertificateAuthority());
        if (root is null)
        {
            _certificate = request.CreateSelfSigned(now.AddYears(-2), now.AddYears(1));
            CaCertificateFile = Path.Combine(_directory.FullName, "ca.pem");
            File.WriteAllText(CaCertificateFile, _certificate.ExportCertificatePem());
        }
        else
        {
            using var signed = request.Create(root._certificate, now.AddYears(-2), now.AddDays(300), serialNumber: [1]);
            _certificate = signed.CopyWithPrivateKey(_key);
            _chainPem = signed.ExportCertificatePem();
            CaCertificateFile = root.CaCertificateFile;
        }
    }

    /// <summary>The path of the root certificate, for <c>TLS_CA_CERT_FILE</c>.</summary>
    public string CaCertificateFile { get; }

    /// <summary>Issues a certificate, and returns the environment variables that make a node use it.</summary>
    /// <param name="address">The IP address that the certificate is valid for.</param>
    /// <param name="notAfter">The expiry time; 30 days from now by default.</param>
    /// <param name="hostName">A host name for which the certificate is valid as well.</param>
    public Dictionary<string, string> IssueNodeSettings(
        string address, DateTimeOffset? notAfter = null, string? hostName = null)
    {
        var file = Path.Combine(_directory.FullName, $"{Guid.NewGuid():N}.pem");
        WriteCertificate(file, address, notAfter, hostName);
        return new() { ["TLS_CERT_FILE"] = file, ["TLS_CA_CERT_FILE"] = CaCertificateFile };
    }

    /// <summary>Issues a certificate, and writes it to one file together with its chain and private key.</summary>
    public void WriteCertificate(string file, string address, DateTimeOffset? notAfter = null, string? hostName = null)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = new CertificateRequest("CN=node", key, HashAlgorithmName.SHA256);
        var names = new SubjectAlternativeNameBuilder();
        names.AddIpAddress(IPAddress.Parse(address));
        if (hostName is not null)
        {
            names.AddDnsName(hostName);
        }

        request.CertificateExtensions.Add(names.Build());

        var now = DateTimeOffset.UtcNow;
        var serialNumber = Guid.NewGuid().ToByteArray();
        using var issued = request.Create(_certificate, now.AddYears(-1), notAfter ?? now.AddDays(30), serialNumber);
        File.WriteAllText(file, $"{issued.ExportCertificatePem()}\n{_chainPem}\n{key.ExportPkcs8PrivateKeyPem()}\n");
    }

    /// <summary>Returns the options of a client that trusts this authority alone.</summary>
    public SslClientAuthenticationOptions CreateClientOptions(string host) => new()
    {
        TargetHost = host,
        CertificateChainPolicy = new X509ChainPolicy
        {
            TrustMode = X509ChainTrustMode.CustomRootTrust,
            RevocationMode = X509RevocationMode.NoCheck,
            CustomTrustStore = { X509CertificateLoader.LoadCertificateFromFile(CaCertificateFile) },
        },
    };

    public void Dispose()
    {
        _certificate.Dispose();
        _key.Dispose();
        _directory.Delete(recursive: true);
    }
}
