using System.Net.Security;
using System.Security.Cryptography.X509Certificates;
using KvStore.Tests.Api;
using KvStore.Tests.Redis;

namespace KvStore.Tests.Integration;

/// <content>
/// With <c>KVSTORE_CRASH_TLS=1</c> nodes have TLS, to one another and to clients. Only those of crash rounds are made
/// for that. </content>
public sealed partial class Cluster : IClusterEndpoints
{
    private const string Host = "127.0.0.1";

    private readonly TestCertificateAuthority? _certificates =
        Environment.GetEnvironmentVariable("KVSTORE_CRASH_TLS") == "1" ? new("crash rounds") : null;
    private readonly Dictionary<string, Uri> _secureAddresses = [];

    private SslClientAuthenticationOptions? Tls => _certificates is null ? null : field ??= new()
    {
        TargetHost = Host,
        CertificateChainPolicy = new()
        {
            TrustMode = X509ChainTrustMode.CustomRootTrust,
            RevocationMode = X509RevocationMode.NoCheck,
            CustomTrustStore = { X509CertificateLoader.LoadCertificateFromFile(_certificates.CaCertificateFile) },
        },
    };

    /// <inheritdoc />
    public HttpClient CreateClient(TimeSpan limit) =>
        new(new SocketsHttpHandler { UseProxy = false, SslOptions = Tls }) { Timeout = limit };

    /// <summary>A Redis client of a node.</summary>
    internal Task<RedisClient> ConnectRedisAsync(string node) =>
        RedisClient.ConnectAsync(GetRedisAddress(node).Port, Tls);

    Task<RedisClient> IClusterEndpoints.ConnectRedisAsync(string node) => ConnectRedisAsync(node);

    // Its plain port stays, for Aspire's health checks.
    private void ConfigureTls(IResourceBuilder<KvStoreNodeResource> node)
    {
        if (_certificates is null)
        {
            return;
        }

        var id = node.Resource.Id;
        var address = $"https://{Host}:{FreePort.Next()}";
        _secureAddresses[id] = new Uri(address);
        foreach (var (name, value) in _certificates.IssueNodeSettings(Host))
        {
            node.WithEnvironment(name, value);
        }

        node.WithEnvironment("PUBLIC_URL", address)
            .WithEnvironment("ASPNETCORE_URLS", $"{node.Resource.HttpEndpoint};{address}")
            .WithEnvironment(
                "NODES", () => string.Join(',', Nodes.Select(to => $"{to}=https://{WayTo(to).Authority}")));

        Uri WayTo(string to) => _links.TryGetValue((id, to), out var link) ? new(link.Address) : _secureAddresses[to];
    }
}
