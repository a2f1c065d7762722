using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>Middleware that runs before routing to extract the key from the path and to route HEAD as GET.</summary>
/// <remarks>
/// The key is everything after <c>/keys/</c> in the raw request target, percent-decoded exactly once. A key can be any
/// text, so Kestrel's decoded path is unusable: it conflates <c>%2F</c> with <c>%252F</c> and removes dot segments.
/// A request to <c>/keys?key_base64=…</c> names a key of any bytes, and is routed as if that key were in the path.
/// </remarks>
internal static class RequestRewriting
{
    // Matches the route /keys/{key} regardless of the characters in the real key.
    private const string PlaceholderPath = RequestTarget.KeyPathPrefix + "key";

    private static readonly object KeyItem = new();

    public static IApplicationBuilder UseRequestRewriting(this IApplicationBuilder app) => app.Use(RewriteAsync);

    /// <summary>Returns the decoded key of a request to <c>/keys/{key}</c>.</summary>
    /// <exception cref="ApiException">404: the request names no key.</exception>
    public static byte[] GetKey(this HttpContext context) =>
        (byte[]?)context.Items[KeyItem] ?? throw new ApiException(ApiProblem.KeyNotFound);

    private static Task RewriteAsync(HttpContext context, RequestDelegate next)
    {
        var request = context.Request;
        if (request.QueryString.Value.AsSpan().Count('&') >= ApiLimits.MaxQueryParameters)
        {
            throw new ApiException(ApiProblem.Unprocessable(
                $"The query has more than {ApiLimits.MaxQueryParameters} parameters. Encode & in a value as %26."));
        }

        // Kestrel still omits the body of a HEAD response. /watch is excluded because its response never ends.
        if (HttpMethods.IsHead(request.Method) && !request.Path.StartsWithSegments("/watch"))
        {
            request.Method = HttpMethods.Get;
        }

        var hasKeyPath = RequestTarget.TryGetEncodedKey(context, out var encodedKey);
        if (request.QueryString.HasValue
            && (hasKeyPath || request.Path == "/keys")
            && (string?)request.Query[KeyEncoding.KeyParameter] is { } base64)
        {
            context.Items[KeyItem] = encodedKey.IsEmpty
                ? KeyEncoding.ParseBase64(KeyEncoding.KeyParameter, base64)
                : throw new ApiException(ApiProblem.Unprocessable(
                    $"A key in the path cannot be combined with '{KeyEncoding.KeyParameter}'. Send only one of them."));
            request.Path = PlaceholderPath;
            return next(context);
        }

        if (!hasKeyPath)
        {
            // A target such as /./keys/k matches the key route only after normalization, which may have altered the
            // key as well.
            var matchesKeyRoute =
                request.Path.StartsWithSegments("/keys", out var remainder) && remainder.Value is { Length: > 1 };
            return matchesKeyRoute ? ApiProblem.NotFound.ExecuteAsync(context) : next(context);
        }

        // A script with an unset variable in /keys/$name must not delete the empty key of a Redis client.
        context.Items[KeyItem] = encodedKey.IsEmpty ? null : DecodeKey(encodedKey);
        request.Path = PlaceholderPath;
        return next(context);
    }

    private static byte[] DecodeKey(ReadOnlySpan<char> encodedKey)
    {
        // UnescapeDataString leaves malformed escapes and invalid UTF-8 as they are, so either shows up as a percent
        // sign that did not come from %25.
        var key = Uri.UnescapeDataString(encodedKey);
        if (key.AsSpan().Count('%') != encodedKey.Count("%25"))
        {
            throw new ApiException(new ApiProblem(
                StatusCodes.Status400BadRequest,
                "The key in the path is not percent-encoded UTF-8. Encode each byte as % and two hexadecimal digits, "
                + $"or use /keys?{KeyEncoding.KeyParameter}= for a key that is not text."));
        }

        return Encoding.UTF8.GetBytes(key);
    }
}
