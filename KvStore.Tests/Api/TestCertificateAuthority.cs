using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace KvStore.Tests.Api;

/// <summary>An authority and the certificates that it has signed, as files in a folder that goes with it.</summary>
internal sealed class TestCertificateAuthority : IDisposable
{
    private readonly DirectoryInfo _folder = Directory.CreateTempSubdirectory("kvstore-certificates-");
    private readonly ECDsa _key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
    private readonly X509Certificate2 _authority;
    private readonly string _between = ""; // What stands behind each certificate that it signs.

    /// <summary>An authority.</summary>
    /// <param name="name">Its name.</param>
    /// <param name="root">
    /// Who has signed its certificate, which nobody knows but who is shown it; null for itself.
    /// </param>
    public TestCertificateAuthority(string name, TestCertificateAuthority? root = null)
    {
        var request = new CertificateRequest($"CN={name}", _key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(true, false, 0, true));
        if (root is null)
        {
            _authority =
                request.CreateSelfSigned(DateTimeOffset.UtcNow.AddYears(-2), DateTimeOffset.UtcNow.AddYears(1));
            File.WriteAllText(
                CaCertificateFile = Path.Combine(_folder.FullName, "ca.pem"), _authority.ExportCertificatePem());
            return;
        }

        using var certificate = request.Create(
            root._authority, DateTimeOffset.UtcNow.AddYears(-2), DateTimeOffset.UtcNow.AddDays(300), serialNumber: [1]);
        _authority = certificate.CopyWithPrivateKey(_key);
        CaCertificateFile = root.CaCertificateFile;
        _between = certificate.ExportCertificatePem();
    }

    /// <summary>What TLS_CA_CERT_FILE names.</summary>
    public string CaCertificateFile { get; }

    /// <summary>The variables of a node that has a certificate for an address, until a day.</summary>
    public Dictionary<string, string> IssueNodeSettings(string address, DateTimeOffset? notAfter = null)
    {
        var file = Path.Combine(_folder.FullName, $"{Guid.NewGuid():N}.pem");
        WriteCertificate(file, address, notAfter);
        return new() { ["TLS_CERT_FILE"] = file, ["TLS_CA_CERT_FILE"] = CaCertificateFile };
    }

    /// <summary>Writes a certificate with its key into a file.</summary>
    public void WriteCertificate(string file, string address, DateTimeOffset? notAfter = null)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = new CertificateRequest("CN=node", key, HashAlgorithmName.SHA256);
        var names = new SubjectAlternativeNameBuilder();
        names.AddIpAddress(IPAddress.Parse(address));
        request.CertificateExtensions.Add(names.Build());
        using var certificate = request.Create(
            _authority,
            DateTimeOffset.UtcNow.AddYears(-1),
            notAfter ?? DateTimeOffset.UtcNow.AddDays(30),
            Guid.NewGuid().ToByteArray());
        File.WriteAllText(
            file, $"{certificate.ExportCertificatePem()}\n{_between}\n{key.ExportPkcs8PrivateKeyPem()}\n");
    }

    public void Dispose()
    {
        _authority.Dispose();
        _key.Dispose();
        _folder.Delete(recursive: true);
    }
}
