using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace KvStore.Client;

/// <summary>
/// A service's TLS certificate and trusted certificate authorities (CAs), loaded from PEM files. The files can be
/// rotated while the service runs: new connections pick up a change within five seconds. This class is thread-safe.
/// </summary>
/// <param name="certificateFile">The certificate followed by its intermediates, or null for no certificate.</param>
/// <param name="keyFile">The private key, or null if it is in <paramref name="certificateFile"/>.</param>
/// <param name="caFile">The CAs to trust, or null to use the system's trust store.</param>
/// <param name="time">The clock used for reloading and for checking validity periods.</param>
/// <exception cref="IOException">A file cannot be read.</exception>
/// <exception cref="CryptographicException">A file does not contain the expected PEM data.</exception>
public sealed class Certificates(string? certificateFile, string? keyFile, string? caFile, TimeProvider time)
{
    private static readonly TimeSpan ReloadInterval = TimeSpan.FromSeconds(5);

    private readonly Lock _lock = new();
    private LoadedCertificates _loaded = Load(ReadFiles(certificateFile, keyFile, caFile));
    private long _lastReloadTimestamp = time.GetTimestamp();
    private string? _lastReloadError;

    /// <summary>
    /// Called with a message when the files cannot be reloaded. An error that persists is reported only once.
    /// </summary>
    public Action<string>? OnReloadFailed { get; set; }

    /// <summary>The certificate that this service presents, or null if it has none.</summary>
    public SslStreamCertificateContext? LocalCertificate => GetCurrent().LocalCertificate;

    /// <summary>Whether only the CAs in a configured file are trusted, instead of the system's trust store.</summary>
    public bool HasOwnCa => caFile is not null;

    /// <summary>
    /// Loads the files named by <c>TLS_CERT_FILE</c>, <c>TLS_KEY_FILE</c> and <c>TLS_CA_CERT_FILE</c>.
    /// </summary>
    /// <returns>
    /// Null if neither a certificate nor a CA is configured, or if loading failed. A failure is recorded in
    /// <paramref name="settings"/>.
    /// </returns>
    public static Certificates? FromEnvironment(SettingsReader settings, TimeProvider time)
    {
        var certificateFile = settings.GetString("TLS_CERT_FILE");
        var caFile = settings.GetString("TLS_CA_CERT_FILE");
        if (certificateFile is null && settings.GetString("TLS_KEY_FILE") is not null)
        {
            settings.AddError("TLS_CERT_FILE", "the certificate for the key in TLS_KEY_FILE, or TLS stays off");
        }

        if (certificateFile is null && caFile is null)
        {
            return null;
        }

        try
        {
            return new Certificates(certificateFile, settings.GetString("TLS_KEY_FILE"), caFile, time);
        }
        catch (Exception e) when (IsLoadFailure(e))
        {
            settings.AddError(
                certificateFile is null ? "TLS_CA_CERT_FILE" : "TLS_CERT_FILE",
                "a readable PEM file (the certificate in TLS_CERT_FILE, its key without a passphrase in TLS_KEY_FILE, "
                + $"and the CAs in TLS_CA_CERT_FILE). {e.Message}");
            return null;
        }
    }

    /// <summary>
    /// Opens a connection for an HTTP client, with TLS if the URL is https. Use this method as the
    /// <see cref="SocketsHttpHandler.ConnectCallback"/>.
    /// </summary>
    /// <exception cref="AuthenticationException">The TLS handshake failed. The message explains why.</exception>
    public async ValueTask<Stream> ConnectAsync(
        SocketsHttpConnectionContext context, CancellationToken cancellationToken)
    {
        var url = context.InitialRequestMessage.RequestUri!;
        var socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        try
        {
            await socket.ConnectAsync(context.DnsEndPoint, cancellationToken);
            var stream = new NetworkStream(socket, ownsSocket: true);
            return url.Scheme == Uri.UriSchemeHttps
                ? await ConnectAsync(stream, url.Authority, url.Host, protocol: null, cancellationToken)
                : stream;
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    /// <summary>Performs the client side of a TLS handshake and validates the server's certificate.</summary>
    /// <param name="stream">The connection to the server. It is disposed if the handshake fails.</param>
    /// <param name="name">The server's name, for error messages.</param>
    /// <param name="host">The host name that the server's certificate must match.</param>
    /// <param name="protocol">The protocol to offer before HTTP/1.1 in ALPN (RFC 7301), or null to skip ALPN.</param>
    /// <param name="cancellationToken">Cancels the handshake.</param>
    /// <exception cref="AuthenticationException">The handshake failed. The message explains why.</exception>
    public async Task<SslStream> ConnectAsync(
        Stream stream, string name, string host, string? protocol, CancellationToken cancellationToken)
    {
        string? validationError = null;
        var tls = new SslStream(stream);
        try
        {
            var options = new SslClientAuthenticationOptions
            {
                TargetHost = host,
                ClientCertificateContext = LocalCertificate,
                ApplicationProtocols = protocol is null ? null : [new(protocol), SslApplicationProtocol.Http11],
                RemoteCertificateValidationCallback = (_, certificate, chain, _) =>
                {
                    validationError = GetValidationError(RemoteCertificate.From(certificate, chain), name, host);
                    return validationError is null;
                },
            };
            await tls.AuthenticateAsClientAsync(options, cancellationToken);
            return tls;
        }
        catch (Exception e)
        {
            await tls.DisposeAsync();
            if (validationError is not null)
            {
                throw new AuthenticationException(validationError);
            }

            if (e is IOException or AuthenticationException)
            {
                throw new AuthenticationException($"The TLS handshake with {name} at {host} failed: {e.Message}", e);
            }

            throw;
        }
    }

    /// <summary>Checks a remote certificate's validity period, chain of trust and host name.</summary>
    /// <param name="certificate">The certificate, or null if the remote side presented none.</param>
    /// <param name="name">The remote service's name, for the error message.</param>
    /// <param name="host">The host name that the certificate must match.</param>
    /// <returns>A message that describes the problem and how to fix it, or null if the certificate is valid.</returns>
    public string? GetValidationError(RemoteCertificate? certificate, string name, string host)
    {
        if (certificate is null)
        {
            return $"{name} did not present a certificate. Set its TLS_CERT_FILE.";
        }

        var leaf = certificate.Leaf;
        var subject = $"The certificate of {name} ({leaf.Subject}, issued by {leaf.Issuer})";
        using var chain = new X509Chain();
        chain.ChainPolicy = CreateChainPolicy(certificate.Intermediates);
        var isTrusted = chain.Build(leaf);
        var now = time.GetLocalNow();
        if (leaf.NotAfter < now)
        {
            return $"{subject} expired on {leaf.NotAfter:yyyy-MM-dd}. Put a new certificate in its TLS_CERT_FILE.";
        }

        if (leaf.NotBefore > now)
        {
            return $"{subject} is not valid until {leaf.NotBefore:yyyy-MM-dd HH:mm}. Check the system clocks.";
        }

        if (!isTrusted)
        {
            var reason = chain.ChainStatus.Select(status => status.StatusInformation.Trim()).FirstOrDefault();
            return $"{subject} was not issued by a trusted CA. "
                + $"Give {name} another certificate, or add its CA to TLS_CA_CERT_FILE. ({reason})";
        }

        return leaf.MatchesHostname(host)
            ? null
            : $"{subject} is not valid for {host}. Give {name} a certificate that includes this host name.";
    }

    private static bool IsLoadFailure(Exception e) =>
        e is IOException or UnauthorizedAccessException or CryptographicException or ArgumentException;

    private static PemContents ReadFiles(string? certificate, string? key, string? ca) =>
        new(ReadFile(certificate), ReadFile(key ?? certificate), ReadFile(ca));

    private static string? ReadFile(string? path) => path is null ? null : File.ReadAllText(path);

    private static LoadedCertificates Load(PemContents pem)
    {
        X509Certificate2Collection? trustedRoots = null;
        if (pem.TrustedRoots is not null)
        {
            trustedRoots = [];
            trustedRoots.ImportFromPem(pem.TrustedRoots);
            if (trustedRoots.Count == 0)
            {
                throw new CryptographicException("TLS_CA_CERT_FILE contains no PEM certificate.");
            }
        }

        var intermediates = new X509Certificate2Collection();
        if (pem.Certificate is null)
        {
            return new LoadedCertificates(pem, LocalCertificate: null, intermediates, trustedRoots);
        }

        intermediates.ImportFromPem(pem.Certificate);
        using var ephemeral = X509Certificate2.CreateFromPem(pem.Certificate, pem.Key);

        // TLS on Windows cannot use an ephemeral private key, so the certificate makes a round trip through PKCS #12.
        var leaf = X509CertificateLoader.LoadPkcs12(ephemeral.Export(X509ContentType.Pkcs12), password: null);
        var localCertificate = SslStreamCertificateContext.Create(leaf, intermediates, offline: true);
        return new LoadedCertificates(pem, localCertificate, intermediates, trustedRoots);
    }

    private X509ChainPolicy CreateChainPolicy(X509Certificate2Collection remoteIntermediates)
    {
        var current = GetCurrent();
        var policy = new X509ChainPolicy
        {
            RevocationMode = X509RevocationMode.NoCheck,
            DisableCertificateDownloads = true,
        };
        policy.ExtraStore.AddRange(current.Intermediates);
        policy.ExtraStore.AddRange(remoteIntermediates);
        if (current.TrustedRoots is { } trustedRoots)
        {
            policy.TrustMode = X509ChainTrustMode.CustomRootTrust;
            policy.CustomTrustStore.AddRange(trustedRoots);
        }

        return policy;
    }

    private LoadedCertificates GetCurrent()
    {
        lock (_lock)
        {
            if (time.GetElapsedTime(_lastReloadTimestamp) > ReloadInterval)
            {
                _lastReloadTimestamp = time.GetTimestamp();
                Reload();
            }

            return _loaded;
        }
    }

    // A failure keeps the previous certificates, because the files may be only partly written during a rotation.
    private void Reload()
    {
        try
        {
            var pem = ReadFiles(certificateFile, keyFile, caFile);
            if (pem != _loaded.Pem)
            {
                _loaded = Load(pem);
            }

            _lastReloadError = null;
        }
        catch (Exception e) when (IsLoadFailure(e))
        {
            if (e.Message != _lastReloadError)
            {
                _lastReloadError = e.Message;
                OnReloadFailed?.Invoke($"{e.Message} The previous certificates stay in use until the files are fixed.");
            }
        }
    }

    // The text of the three files. Comparing it detects a rotation.
    private readonly record struct PemContents(string? Certificate, string? Key, string? TrustedRoots);

    private sealed record LoadedCertificates(
        PemContents Pem,
        SslStreamCertificateContext? LocalCertificate,
        X509Certificate2Collection Intermediates,
        X509Certificate2Collection? TrustedRoots);
}
