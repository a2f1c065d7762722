using System.Buffers.Text;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>
/// How the HTTP API represents keys. A key for which <see cref="Limits.IsTextKey"/> holds is a string. Any other key,
/// which only a Redis client can write, is base64 in a field or parameter whose name ends in <c>_base64</c>.
/// </summary>
internal static class KeyEncoding
{
    /// <summary>The query parameter that names a key in place of the path.</summary>
    public const string KeyParameter = "key_base64";

    private const string CursorPrefix = "key_base64:";

    /// <returns>A pair in which exactly one element is not null.</returns>
    public static (string? Text, string? Base64) ToTextOrBase64(ReadOnlySpan<byte> key) =>
        Limits.IsTextKey(key) ? (Encoding.UTF8.GetString(key), null) : (null, Convert.ToBase64String(key));

    /// <summary>Decodes a query parameter in either alphabet of RFC 4648, with or without padding.</summary>
    /// <exception cref="ApiException">422: the text is not base64.</exception>
    public static byte[] ParseBase64(string name, string text) =>
        TryDecode(text) ?? throw new ApiException(ApiProblem.Unprocessable(
            $"The parameter '{name}' must be base64 (RFC 4648), but is '{ApiProblem.Truncate(text)}'."));

    /// <summary>Decodes the parameters <c>prefix</c> and <c>prefix_base64</c>. The default is empty.</summary>
    /// <exception cref="ApiException">422: both are present, or the latter is not base64.</exception>
    public static byte[] ParsePrefix(string? text, string? base64) => (text, base64) switch
    {
        (_, null) => Encoding.UTF8.GetBytes(text ?? ""),
        (null, _) => ParseBase64("prefix_base64", base64),
        _ => throw new ApiException(ApiProblem.Unprocessable(
            "The parameter 'prefix' cannot be combined with 'prefix_base64'. Send only one of them.")),
    };

    /// <summary>Returns the cursor of the page that follows a key. For a text key, it is normally the key.</summary>
    /// <remarks>All cursors share one field, so a client that knows only text keys still gets every page.</remarks>
    public static string FormatCursor(ReadOnlySpan<byte> key) =>
        ToTextOrBase64(key).Text is { } text && !text.StartsWith(CursorPrefix, StringComparison.Ordinal)
            ? text
            : CursorPrefix + Base64Url.EncodeToString(key);

    /// <summary>Returns the key that a cursor stands for, or null for the empty cursor of the first page.</summary>
    public static byte[]? ParseCursor(string cursor)
    {
        if (cursor.StartsWith(CursorPrefix, StringComparison.Ordinal)
            && TryDecode(cursor[CursorPrefix.Length..]) is { } key)
        {
            return key;
        }

        return cursor.Length == 0 ? null : Encoding.UTF8.GetBytes(cursor);
    }

    private static byte[]? TryDecode(string text)
    {
        // A plus sign that the client did not escape arrives as a space.
        var urlSafe = text.Replace(' ', '-').Replace('+', '-').Replace('/', '_');
        return Base64Url.IsValid(urlSafe) ? Base64Url.DecodeFromChars(urlSafe) : null;
    }
}
