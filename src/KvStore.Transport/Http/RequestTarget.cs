using Microsoft.AspNetCore.Http.Features;

namespace KvStore.Transport;

/// <summary>
/// Reads a request's target as the client sent it. A key can be any text, so Kestrel's normalized path is unusable.
/// </summary>
public static class RequestTarget
{
    /// <summary>What precedes the key in a path.</summary>
    public const string KeyPathPrefix = "/keys/";

    private const string SchemeSeparator = "://";

    /// <summary>Finds the percent-encoded key in the raw request target.</summary>
    /// <returns>False if the raw path does not start with <c>/keys/</c>.</returns>
    public static bool TryGetEncodedKey(HttpContext context, out ReadOnlySpan<char> encodedKey)
    {
        var path = GetPathAndQuery(context);
        if (!path.StartsWith(KeyPathPrefix, StringComparison.OrdinalIgnoreCase)) // Routing ignores case too.
        {
            encodedKey = default;
            return false;
        }

        var remainder = path[KeyPathPrefix.Length..];
        var keyLength = remainder.IndexOfAny('?', '#');
        encodedKey = keyLength < 0 ? remainder : remainder[..keyLength];
        return true;
    }

    /// <summary>
    /// Returns the raw request target, without the scheme and authority of the absolute form (RFC 9112, section 3.2.2)
    /// that proxies send.
    /// </summary>
    public static ReadOnlySpan<char> GetPathAndQuery(HttpContext context)
    {
        var target = context.Features.GetRequiredFeature<IHttpRequestFeature>().RawTarget;
        var schemeLength = target.StartsWith('/') ? -1 : target.IndexOf(SchemeSeparator, StringComparison.Ordinal);
        if (schemeLength <= 0)
        {
            return target;
        }

        var pathStart = target.IndexOf('/', schemeLength + SchemeSeparator.Length);
        return pathStart < 0 ? default : target.AsSpan(pathStart);
    }
}
