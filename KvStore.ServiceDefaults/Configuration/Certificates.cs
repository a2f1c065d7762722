using System.Net.Http;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace KvStore.ServiceDefaults.Configuration;

/// <summary>
/// The certificate of a service and the authorities that it trusts, in PEM files. These may change while it runs:
/// connections that begin then have what is new.
/// </summary>
public sealed class Certificates
{
    private static readonly TimeSpan LookEvery = TimeSpan.FromSeconds(5);

    private readonly string? _certificateFile;
    private readonly string? _keyFile;
    private readonly string? _authoritiesFile;
    private readonly TimeProvider _time;
    private readonly Lock _lock = new();
    private Content _content;
    private long _lookedAt;
    private string? _problem;

    /// <summary>Reads the files.</summary>
    /// <param name="certificateFile">The certificate, and those between it and its authority; null for none.</param>
    /// <param name="keyFile">Its private key; null when it stands in the same file.</param>
    /// <param name="caFile">Whom to trust; null for whom the system trusts.</param>
    /// <exception cref="IOException">A file cannot be read.</exception>
    /// <exception cref="CryptographicException">A file does not hold what it should.</exception>
    public Certificates(string? certificateFile, string? keyFile, string? caFile, TimeProvider time)
    {
        _certificateFile = certificateFile;
        _keyFile = keyFile ?? certificateFile;
        _authoritiesFile = caFile;
        _time = time;
        _content = Load(ReadFiles());
        _lookedAt = time.GetTimestamp();
    }

    /// <summary>Told in words when the files cannot be used as they stand now.</summary>
    public Action<string>? OnReloadFailed { get; set; }

    /// <summary>What the service shows; null when it has none.</summary>
    public SslStreamCertificateContext? LocalCertificate => Current.Own;

    private Content Current
    {
        get
        {
            lock (_lock)
            {
                if (_time.GetElapsedTime(_lookedAt) > LookEvery)
                {
                    _lookedAt = _time.GetTimestamp();
                    Renew();
                }

                return _content;
            }
        }
    }

    /// <summary>Reads <c>TLS_CERT_FILE</c>, <c>TLS_KEY_FILE</c> and <c>TLS_CA_CERT_FILE</c>.</summary>
    /// <returns>Null when none is set.</returns>
    public static Certificates? FromEnvironment(SettingsReader variables, TimeProvider time)
    {
        var certificate = variables.GetString("TLS_CERT_FILE");
        var authorities = variables.GetString("TLS_CA_CERT_FILE");
        try
        {
            return certificate is null && authorities is null ? null
                : new Certificates(certificate, variables.GetString("TLS_KEY_FILE"), authorities, time);
        }
        catch (Exception e)
            when (e is IOException or UnauthorizedAccessException or CryptographicException or ArgumentException)
        {
            variables.AddError(
                certificate is null ? "TLS_CA_CERT_FILE" : "TLS_CERT_FILE",
                $"a PEM file with a certificate whose key is in TLS_KEY_FILE, and authorities in TLS_CA_CERT_FILE. {e.Message}");
            return null;
        }
    }

    /// <summary>Connects an HTTP client: its <see cref="SocketsHttpHandler.ConnectCallback"/>.</summary>
    /// <inheritdoc cref="ConnectAsync(Stream, string, string, string, CancellationToken)"/>
    public async ValueTask<Stream> ConnectAsync(SocketsHttpConnectionContext to, CancellationToken cancellationToken)
    {
        var url = to.InitialRequestMessage.RequestUri!;
        var socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        try
        {
            await socket.ConnectAsync(to.DnsEndPoint, cancellationToken);
            var stream = new NetworkStream(socket, ownsSocket: true);
            return url.Scheme == Uri.UriSchemeHttps
                ? await ConnectAsync(stream, url.Authority, url.Host, protocol: null, cancellationToken) : stream;
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    /// <summary>
    /// Encrypts a connection to another service, which must show a certificate that is right for its host.
    /// </summary>
    /// <param name="name">What people call the service.</param>
    /// <param name="protocol">What is to be spoken, beside HTTP/1.1 (ALPN, RFC 7301).</param>
    /// <exception cref="AuthenticationException">It does not; the message says why, and what to do.</exception>
    public async Task<SslStream> ConnectAsync(
        Stream stream, string name, string host, string? protocol, CancellationToken cancellationToken)
    {
        string? fault = null;
        var secure = new SslStream(stream);
        try
        {
            var options = new SslClientAuthenticationOptions
            {
                TargetHost = host,
                ClientCertificateContext = LocalCertificate,
                ApplicationProtocols = protocol is null ? null : [new(protocol), SslApplicationProtocol.Http11],
                RemoteCertificateValidationCallback = (_, shown, chain, _) =>
                    (fault = GetValidationError(RemoteCertificate.From(shown, chain), name, host)) is null,
            };
            await secure.AuthenticateAsClientAsync(options, cancellationToken);
            return secure;
        }
        catch (Exception e)
        {
            await secure.DisposeAsync();
            throw fault is null ? e is IOException or AuthenticationException
                    ? new AuthenticationException(
                        $"{name} at {host} does not speak TLS as this node does: {e.Message}", e)
                    : e
                : new AuthenticationException(fault);
        }
    }

    /// <summary>What is wrong with a certificate, as a sentence that says what to do; null when it is right.</summary>
    /// <param name="certificate">Null when none was shown.</param>
    /// <param name="name">What people call the service that shows it.</param>
    /// <param name="host">Where that service is.</param>
    public string? GetValidationError(RemoteCertificate? certificate, string name, string host)
    {
        if (certificate is not var (shown, between))
        {
            return $"{name} shows no certificate: set its TLS_CERT_FILE.";
        }

        var which = $"The certificate of {name} ({shown.Subject}, by {shown.Issuer})";
        using var chain = new X509Chain();
        chain.ChainPolicy = Policy(between);
        var isTrusted = chain.Build(shown);
        return shown.NotAfter < _time.GetLocalNow()
                ? $"{which} ended on {shown.NotAfter:yyyy-MM-dd}: put a new one into its TLS_CERT_FILE."
            : shown.NotBefore > _time.GetLocalNow()
                ? $"{which} is for later than {shown.NotBefore:yyyy-MM-dd HH:mm}: look at the clocks."
            : !isTrusted
                ? $"{which} is from nobody whom this node trusts: give {name} another one, or name its authority in TLS_CA_CERT_FILE. "
                    + $"({chain.ChainStatus.Select(status => status.StatusInformation.Trim()).FirstOrDefault()})"
            : !shown.MatchesHostname(host)
                ? $"{which} is not for {host}, where {name} is: give it one that names that host."
            : null;
    }

    private X509ChainPolicy Policy(X509Certificate2Collection between)
    {
        var content = Current;
        var policy =
            new X509ChainPolicy { RevocationMode = X509RevocationMode.NoCheck, DisableCertificateDownloads = true };
        policy.ExtraStore.AddRange(content.Between);
        policy.ExtraStore.AddRange(between);
        if (content.Authorities is { } authorities)
        {
            policy.TrustMode = X509ChainTrustMode.CustomRootTrust;
            policy.CustomTrustStore.AddRange(authorities);
        }

        return policy;
    }

    // What stands in the files now, if it is whole: whoever writes them may be in the middle of it.
    private void Renew()
    {
        try
        {
            var files = ReadFiles();
            _content = files == _content.Files ? _content : Load(files);
            _problem = null;
        }
        catch (Exception e)
            when (e is IOException or UnauthorizedAccessException or CryptographicException or ArgumentException)
        {
            if (e.Message != _problem)
            {
                _problem = e.Message;
                OnReloadFailed?.Invoke(
                    $"{e.Message} What the files of TLS_CERT_FILE and the others had before counts until they are mended.");
            }
        }
    }

    private (string? Certificate, string? Key, string? Authorities) ReadFiles()
    {
        return (Read(_certificateFile), Read(_keyFile), Read(_authoritiesFile));

        static string? Read(string? file) => file is null ? null : File.ReadAllText(file);
    }

    private static Content Load((string? Certificate, string? Key, string? Authorities) files)
    {
        var between = new X509Certificate2Collection();
        var authorities = files.Authorities is null ? null : new X509Certificate2Collection();
        authorities?.ImportFromPem(files.Authorities);
        if (authorities is { Count: 0 })
        {
            throw new CryptographicException("TLS_CA_CERT_FILE has no certificate in PEM.");
        }

        if (files.Certificate is null)
        {
            return new(files, null, between, authorities);
        }

        between.ImportFromPem(files.Certificate);
        using var own = X509Certificate2.CreateFromPem(files.Certificate, files.Key);

        // Windows uses no key that was never in a store, or in such a file.
        var kept = X509CertificateLoader.LoadPkcs12(own.Export(X509ContentType.Pkcs12), password: null);
        return new(files, SslStreamCertificateContext.Create(kept, between, offline: true), between, authorities);
    }

    private sealed record Content(
        (string? Certificate, string? Key, string? Authorities) Files,
        SslStreamCertificateContext? Own,
        X509Certificate2Collection Between,
        X509Certificate2Collection? Authorities);
}

/// <summary>What the other side of a connection has shown.</summary>
/// <param name="Intermediates">The certificates between its own and its authority's, as far as they came along.</param>
public sealed record RemoteCertificate(X509Certificate2 Leaf, X509Certificate2Collection Intermediates)
{
    /// <summary>From what a <see cref="RemoteCertificateValidationCallback"/> is given; null for nothing.</summary>
    public static RemoteCertificate? From(X509Certificate? own, X509Chain? chain) =>
        own is X509Certificate2 shown ? new(shown, new(chain?.ChainPolicy.ExtraStore ?? [])) : null;
}
