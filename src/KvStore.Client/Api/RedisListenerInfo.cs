using System.Net.Http.Headers;

namespace KvStore.Client;

/// <summary>
/// Where a node accepts relayed Redis connections. The response to <c>GET /</c> has it in a header, as in <c>6379</c>
/// or <c>6379; tls</c>.
/// </summary>
/// <param name="Port">The port that the node listens on, never a mapped one: a proxy is in the nodes' network.</param>
/// <param name="UsesTls">Whether the listener requires TLS.</param>
public sealed record RedisListenerInfo(int Port, bool UsesTls)
{
    /// <summary>The name of the response header.</summary>
    public const string HeaderName = "KvStore-Redis-Listener";

    private const string TlsSuffix = "; tls";

    /// <summary>Returns the value of the header.</summary>
    public override string ToString() => UsesTls ? $"{Port}{TlsSuffix}" : $"{Port}";

    /// <summary>Reads the header. Returns null if the response has none.</summary>
    internal static RedisListenerInfo? Parse(HttpResponseHeaders headers)
    {
        var value = headers.TryGetValues(HeaderName, out var values) ? values.First() : "";
        return int.TryParse(value.Split(';')[0], CultureInfo.InvariantCulture, out var port)
            ? new RedisListenerInfo(port, value.EndsWith(TlsSuffix, StringComparison.Ordinal))
            : null;
    }
}
