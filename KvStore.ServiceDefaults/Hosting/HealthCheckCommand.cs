using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;

namespace KvStore.ServiceDefaults.Hosting;

/// <summary>
/// Asks the process of this program that runs on this machine whether it is healthy, so that a container needs no other
/// program for that. It is called every few seconds beside each process, so it does no more than open a socket.
/// </summary>
public static class HealthCheckCommand
{
    /// <summary>The argument that asks for it.</summary>
    public const string Name = "--health-check";

    private const int TimeLimitMs = 10_000;

    /// <summary>
    /// Sends <c>GET /health</c> to the first port that <c>HTTP_PORTS</c>, <c>HTTPS_PORTS</c> or <c>URLS</c> names, with
    /// or without <c>ASPNETCORE_</c>, as the process itself finds its port.
    /// </summary>
    /// <param name="defaultPort">The port when no variable names one.</param>
    /// <param name="error">Gets one line that says what is wrong.</param>
    /// <returns>The exit code: 0 when the answer is 200, otherwise 1.</returns>
    public static int Run(int defaultPort, TextWriter error)
    {
        var (port, hasTls) = FindPort(Environment.GetEnvironmentVariable, defaultPort);
        try
        {
            using var client = new TcpClient { ReceiveTimeout = TimeLimitMs };
            client.Connect(IPAddress.Loopback, port);
            using Stream stream = hasTls ? Encrypt(client.GetStream()) : client.GetStream();
            stream.Write("GET /health HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"u8);
            using var reader = new StreamReader(stream, Encoding.UTF8);
            var answer = reader.ReadToEnd();
            if (answer.StartsWith("HTTP/1.1 200 ", StringComparison.Ordinal))
            {
                return 0;
            }

            error.WriteLine($"Unhealthy: port {port} answers {answer.ReplaceLineEndings(" ")}");
        }
        catch (Exception exception) when (exception is SocketException or IOException or AuthenticationException)
        {
            error.WriteLine($"Unhealthy: port {port} does not answer: {exception.Message}");
        }

        return 1;
    }

    /// <summary>The port that a process of this environment listens on, and whether it has TLS.</summary>
    /// <param name="variable">The value of an environment variable, or null.</param>
    /// <param name="defaultPort">The port when no variable names one.</param>
    public static (int Port, bool HasTls) FindPort(Func<string, string?> variable, int defaultPort)
    {
        var url = First("URLS");
        var ports = First("HTTP_PORTS");
        var securePorts = First("HTTPS_PORTS");
        var text = url is not null ? url[(url.LastIndexOf(':') + 1)..].TrimEnd('/') : ports ?? securePorts;
        var hasTls =
            url?.StartsWith("https:", StringComparison.OrdinalIgnoreCase) ?? (ports is null && securePorts is not null);
        return (
            int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var port) ? port : defaultPort,
            hasTls);

        string? First(string name) =>
            (variable(name) ?? variable($"ASPNETCORE_{name}"))?.Split(';')[0] is { Length: > 0 } value ? value : null;
    }

    // It is this machine's own process, whatever its certificate says.
    private static SslStream Encrypt(Stream stream)
    {
        var secure = new SslStream(stream);
        secure.AuthenticateAsClient(new SslClientAuthenticationOptions
        {
            TargetHost = "localhost",
            RemoteCertificateValidationCallback = (_, shown, _, _) => shown is not null,
        });
        return secure;
    }
}
