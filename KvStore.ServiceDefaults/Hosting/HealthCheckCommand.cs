using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;

namespace KvStore.ServiceDefaults;

/// <summary>
/// Implements <c>--health-check</c>, which probes the service running on this machine so that the container image does
/// not need curl. The command runs every few seconds, so it uses a plain socket to keep its startup cheap.
/// </summary>
public static class HealthCheckCommand
{
    /// <summary>The command-line argument that selects this command.</summary>
    public const string Name = "--health-check";

    private const int ReceiveTimeoutMs = 10_000;

    /// <summary>Sends <c>GET /health</c> to the port returned by <see cref="FindPort"/>.</summary>
    /// <param name="defaultPort">The port to use if the environment specifies none.</param>
    /// <param name="error">Receives one line that describes the failure.</param>
    /// <returns>The exit code: 0 if the response status is 200, otherwise 1.</returns>
    public static int Run(int defaultPort, TextWriter error)
    {
        var (port, useTls) = FindPort(Environment.GetEnvironmentVariable, defaultPort);
        try
        {
            using var client = new TcpClient { ReceiveTimeout = ReceiveTimeoutMs };
            client.Connect(IPAddress.Loopback, port);
            using Stream stream = useTls ? StartTls(client.GetStream()) : client.GetStream();
            stream.Write("GET /health HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"u8);
            using var reader = new StreamReader(stream, Encoding.UTF8);
            var response = reader.ReadToEnd();
            if (response.StartsWith("HTTP/1.1 200 ", StringComparison.Ordinal))
            {
                return 0;
            }

            error.WriteLine($"Unhealthy: port {port} responded with {response.ReplaceLineEndings(" ")}");
        }
        catch (Exception exception) when (exception is SocketException or IOException or AuthenticationException)
        {
            error.WriteLine($"Unhealthy: port {port} did not respond: {exception.Message}");
        }

        return 1;
    }

    /// <summary>
    /// Finds the port that Kestrel listens on: the first one in <c>URLS</c>, <c>HTTP_PORTS</c> or <c>HTTPS_PORTS</c>,
    /// in that order, each with or without the <c>ASPNETCORE_</c> prefix.
    /// </summary>
    /// <param name="getVariable">Returns the value of an environment variable, or null if it is unset.</param>
    /// <param name="defaultPort">The port to use if no variable specifies one.</param>
    public static (int Port, bool UseTls) FindPort(Func<string, string?> getVariable, int defaultPort)
    {
        if (GetFirstValue("URLS") is { } url)
        {
            var port = url[(url.LastIndexOf(':') + 1)..].TrimEnd('/');
            return (ParsePort(port), url.StartsWith("https:", StringComparison.OrdinalIgnoreCase));
        }

        if (GetFirstValue("HTTP_PORTS") is { } httpPort)
        {
            return (ParsePort(httpPort), false);
        }

        return GetFirstValue("HTTPS_PORTS") is { } httpsPort ? (ParsePort(httpsPort), true) : (defaultPort, false);

        string? GetFirstValue(string name)
        {
            var value = (getVariable(name) ?? getVariable($"ASPNETCORE_{name}"))?.Split(';')[0];
            return string.IsNullOrEmpty(value) ? null : value;
        }

        int ParsePort(string text) =>
            int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var port) ? port : defaultPort;
    }

    // Any certificate is accepted, because the server is a process on this machine.
    private static SslStream StartTls(Stream stream)
    {
        var tls = new SslStream(stream);
        tls.AuthenticateAsClient(new SslClientAuthenticationOptions
        {
            TargetHost = "localhost",
            RemoteCertificateValidationCallback = (_, certificate, _, _) => certificate is not null,
        });
        return tls;
    }
}
