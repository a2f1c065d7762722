using Microsoft.AspNetCore.Http.Features;

namespace KvStore.Node.Http;

/// <summary>
/// A request's method and target, as routing is to see them. The key is whatever follows <c>/keys/</c> in the raw
/// target, percent-decoded exactly once. The server's own decoding cannot be used: it takes %2F for %252F and resolves
/// dot segments, and a key may be any text.
/// </summary>
internal static class RequestRewriting
{
    private const string Prefix = "/keys/";
    private static readonly object ItemKey = new();

    /// <summary>Takes the key out of the target, and HEAD for GET, whose body the server then leaves out.</summary>
    public static IApplicationBuilder UseRequestRewriting(this IApplicationBuilder app) => app.Use((context, next) =>
    {
        var request = context.Request;
        // Whose answer has no end.
        if (HttpMethods.IsHead(request.Method) && !request.Path.StartsWithSegments("/watch"))
        {
            request.Method = HttpMethods.Get;
        }

        if (!TryFindKey(context, out var encoded))
        {
            // Such as /./keys/k: the server has decoded and shortened the path, so whatever key was meant is lost.
            var isKeyLost = request.Path.StartsWithSegments("/keys", out var rest) && rest.Value is { Length: > 1 };
            return isKeyLost ? LeaderRouting.NotFound.ExecuteAsync(context) : next(context);
        }

        context.Items[ItemKey] = Decode(encoded) ?? throw new ApiException(new ApiProblem(
            StatusCodes.Status400BadRequest,
            "The key in the path is not percent-encoded UTF-8: encode each byte as % and two hexadecimal digits."));
        request.Path = Prefix + "key";
        return next(context);
    });

    /// <summary>The key of the request, as bytes of UTF-8.</summary>
    public static byte[] GetKey(this HttpContext context) => (byte[])context.Items[ItemKey]!;

    /// <summary>
    /// Finds the still encoded key in the request target, which may be a path or, from a proxy, a whole URL.
    /// </summary>
    public static bool TryFindKey(HttpContext context, out ReadOnlySpan<char> encoded)
    {
        var target = context.Features.GetRequiredFeature<IHttpRequestFeature>().RawTarget;
        var path = target.AsSpan();
        if (!target.StartsWith('/') && target.IndexOf("://", StringComparison.Ordinal) is > 0 and var scheme)
        {
            path = target.IndexOf('/', scheme + 3) is > 0 and var slash ? path[slash..] : default;
        }

        var isThere = path.StartsWith(Prefix, StringComparison.OrdinalIgnoreCase); // As routing compares.
        encoded = isThere ? path[Prefix.Length..] : default;
        var end = encoded.IndexOfAny('?', '#');
        encoded = end < 0 ? encoded : encoded[..end];
        return isThere;
    }

    // Null when an escape is incomplete or the bytes are not UTF-8: then some % stays that is no decoded %25.
    private static byte[]? Decode(ReadOnlySpan<char> encoded)
    {
        var key = Uri.UnescapeDataString(encoded);
        return key.AsSpan().Count('%') == encoded.Count("%25") ? Encoding.UTF8.GetBytes(key) : null;
    }
}
