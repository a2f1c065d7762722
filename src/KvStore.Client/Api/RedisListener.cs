using System.Net.Http.Headers;

namespace KvStore.Node.Http;

/// <summary>
/// The response header of <c>GET /</c> that tells a proxy where the node accepts relayed Redis connections, as in
/// <c>6379</c> or <c>6379; tls</c>. It names the port that the node listens on, never a mapped one, because a proxy is
/// in the nodes' own network.
/// </summary>
internal static class RedisListenerHeader
{
    public const string Name = "KvStore-Redis-Listener";

    private const string TlsSuffix = "; tls";

    public static string Format(int port, bool usesTls) => usesTls ? $"{port}{TlsSuffix}" : $"{port}";

    /// <summary>Reads the header. The port is null if the response has none.</summary>
    public static (int? Port, bool UsesTls) Parse(HttpResponseHeaders headers)
    {
        var value = headers.TryGetValues(Name, out var values) ? values.First() : "";
        return int.TryParse(value.Split(';')[0], CultureInfo.InvariantCulture, out var port)
            ? (port, value.EndsWith(TlsSuffix, StringComparison.Ordinal))
            : (null, false);
    }
}
