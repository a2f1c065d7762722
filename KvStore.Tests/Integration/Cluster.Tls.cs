using System.Net.Security;
using System.Security.Cryptography.X509Certificates;
using KvStore.Tests.Api;
using KvStore.Tests.Redis;

namespace KvStore.Tests.Integration;

/// <content>Client connections, and optional TLS for both clients and peers.</content>
public sealed partial class Cluster : IClusterEndpoints
{
    private const string TlsHost = "127.0.0.1";

    private readonly TestCertificateAuthority? _certificates; // Null when TLS is off.
    private readonly Dictionary<string, Uri> _tlsAddresses = [];

    private string Scheme => _certificates is null ? Uri.UriSchemeHttp : Uri.UriSchemeHttps;

    /// <inheritdoc />
    public HttpClient CreateClient(TimeSpan timeout) =>
        new(new SocketsHttpHandler { UseProxy = false, SslOptions = CreateTlsOptions() }) { Timeout = timeout };

    /// <summary>Opens a Redis connection to a node.</summary>
    internal Task<RedisClient> ConnectRedisAsync(string node) =>
        RedisClient.ConnectAsync(GetRedisAddress(node).Port, CreateTlsOptions());

    Task<RedisClient> IClusterEndpoints.ConnectRedisAsync(string node) => ConnectRedisAsync(node);

    private SslClientAuthenticationOptions? CreateTlsOptions()
    {
        if (_certificates is null)
        {
            return null;
        }

        return new SslClientAuthenticationOptions
        {
            TargetHost = TlsHost,
            CertificateChainPolicy = new X509ChainPolicy
            {
                TrustMode = X509ChainTrustMode.CustomRootTrust,
                RevocationMode = X509RevocationMode.NoCheck,
                CustomTrustStore = { X509CertificateLoader.LoadCertificateFromFile(_certificates.CaCertificateFile) },
            },
        };
    }

    // The primary endpoint serves HTTP in plain text, for the health checks, and uses TLS for everything else.
    private void ConfigureTls(IResourceBuilder<KvStorePrimaryResource> primary)
    {
        if (_certificates is null)
        {
            return;
        }

        foreach (var (name, value) in _certificates.IssueNodeSettings(TlsHost))
        {
            primary.WithEnvironment(name, value);
        }

        primary.WithEnvironment("NODES", string.Join(',', Nodes.Select(node => $"{node}={_tlsAddresses[node]}")));
    }

    // The node keeps its plain HTTP port, because Aspire's health checks use it.
    private void ConfigureTls(IResourceBuilder<KvStoreNodeResource> node)
    {
        if (_certificates is null)
        {
            return;
        }

        var id = node.Resource.Id;
        var address = $"https://{TlsHost}:{FreePort.Next()}";
        _tlsAddresses[id] = new Uri(address);
        foreach (var (name, value) in _certificates.IssueNodeSettings(TlsHost, hostName: GetLinkedHost(id)))
        {
            node.WithEnvironment(name, value);
        }

        node.WithEnvironment("PUBLIC_URL", address)
            .WithEnvironment("ASPNETCORE_URLS", $"{node.Resource.HttpEndpoint};{address}");
    }
}
