using System.Net;
using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using KvStore.Analysis.Common;
using KvStore.Benchmarks.Stores;

namespace KvStore.Benchmarks.Failover;

/// <summary>
/// A cluster that lives for one failover, with the client that suits it best. Requests throw as sockets and HTTP
/// clients do. Disposing it kills its processes and deletes their data.
/// </summary>
internal abstract class FailoverStore : IDisposable
{
    /// <summary>The limit for a request that is not repeated.</summary>
    protected static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(30);

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("kvstore-failover-");
    private readonly List<ServerProcess> _processes = [];
    private readonly List<RespConnection> _connections = [];

    protected FailoverStore(bool usesTls)
    {
        Tls = usesTls ? CreateCertificate() : null;
        Http = new(new SocketsHttpHandler { UseProxy = false, SslOptions = Tls ?? new() }) { Timeout = RequestTimeout };
    }

    /// <summary>The node on each host, followed by any other processes.</summary>
    public IReadOnlyList<ServerProcess> Processes => _processes;

    /// <summary>The options of a client; null without TLS.</summary>
    protected SslClientAuthenticationOptions? Tls { get; }

    protected HttpClient Http { get; }

    /// <summary>The certificate of all processes, which is its own authority.</summary>
    protected string CertificateFile => GetPath("tls.crt");

    protected string KeyFile => GetPath("tls.key");

    public abstract void Start();

    /// <summary>Returns the leader's host once the cluster could survive its loss; until then, null.</summary>
    public abstract int? FindReadyLeader();

    /// <summary>Returns whether the clients' writes go to another leader now.</summary>
    public abstract bool HasFailedOver();

    /// <summary>Returns a client for one thread: a function that sets a key, and says whether that succeeded.</summary>
    /// <param name="attemptTimeout">When the client gives up a write, unless the store repeats it.</param>
    public abstract Func<string, bool> CreateWriter(TimeSpan attemptTimeout);

    /// <summary>Returns all keys that the new leader has.</summary>
    public abstract IEnumerable<string> ReadKeys();

    /// <summary>Returns the steps of the failover in milliseconds, if the store reports them.</summary>
    public virtual IEnumerable<(string Name, double Ms)> ReadSteps() => [];

    public void Dispose()
    {
        _processes.ForEach(process => process.Dispose());
        _connections.ForEach(connection => connection.Dispose());
        Http.Dispose();
        _directory.Delete(recursive: true);
    }

    protected string GetPath(string name) => Path.Combine(_directory.FullName, name);

    protected string GetUrl(IPEndPoint node) => $"{(Tls is null ? "http" : "https")}://{node}";

    protected void StartProcess(string[] command, params IEnumerable<(string, string)> environment) =>
        _processes.Add(new ServerProcess(GetPath($"{_processes.Count}"), command, environment));

    /// <summary>Returns a connection that is closed with the store.</summary>
    protected RespConnection Connect(IPEndPoint server, TimeSpan timeout)
    {
        _connections.Add(new RespConnection(server, timeout, Tls));
        return _connections[^1];
    }

    private SslClientAuthenticationOptions CreateCertificate()
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = new CertificateRequest("CN=benchmark", key, HashAlgorithmName.SHA256);
        var names = new SubjectAlternativeNameBuilder();
        names.AddIpAddress(IPAddress.Loopback);
        request.CertificateExtensions.Add(names.Build());
        request.CertificateExtensions.Add(X509BasicConstraintsExtension.CreateForCertificateAuthority());
        var certificate = request.CreateSelfSigned(DateTimeOffset.UtcNow.AddDays(-1), DateTimeOffset.UtcNow.AddDays(2));
        File.WriteAllText(CertificateFile, certificate.ExportCertificatePem());
        File.WriteAllText(KeyFile, key.ExportPkcs8PrivateKeyPem());
        return new()
        {
            TargetHost = $"{IPAddress.Loopback}",
            CertificateChainPolicy = new()
            {
                TrustMode = X509ChainTrustMode.CustomRootTrust,
                CustomTrustStore = { certificate },
                RevocationMode = X509RevocationMode.NoCheck,
            },
        };
    }
}
