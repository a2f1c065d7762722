using System.Text.Json.Serialization;
using System.Text.Unicode;
using KvStore.Storage;

namespace KvStore.Node.Http;

/// <summary>The response of <c>GET /keys/{key}</c>, and the data of a <c>GET /watch</c> event.</summary>
/// <param name="Key">The key, or null if it is not text; see <see cref="KeyEncoding"/>.</param>
/// <param name="KeyBase64">A key that is not text.</param>
/// <param name="Value">
/// A string value as text, a JSON document, or a collection's elements as <see cref="CollectionJson"/> renders them.
/// Null for a string that is not valid UTF-8, and in the watch event of a delete, of another type than a string, or of
/// a change that did not log the whole string.
/// </param>
/// <param name="ValueBase64">A string value that is not valid UTF-8.</param>
/// <param name="Type">The data type of a collection, or of a string whose value is left out; otherwise null.</param>
/// <param name="ExpiresAt">
/// The expiry time in UTC; null if the key does not expire. It is absolute rather than a remaining TTL, so that the
/// representation behind an ETag does not change over time.
/// </param>
/// <param name="Version">The log index of the write or swap that put this value under the key.</param>
/// <param name="Term">The term of that write.</param>
/// <param name="Token">The <see cref="SessionToken"/> for the client's next request.</param>
internal sealed record KeyInfo(
    [property: JsonIgnore(Condition = JsonIgnoreCondition.Never)] string? Key,
    string? KeyBase64,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.Never)] object? Value,
    string? ValueBase64,
    string? Type,
    DateTime? ExpiresAt,
    long Version,
    long Term,
    string Token)
{
    // Redis clients can set expiry times beyond the year 9999, which a DateTime cannot represent.
    private static readonly long MaxExpiresAtMs = DateTimeOffset.MaxValue.ToUnixTimeMilliseconds();

    /// <summary>
    /// A string that is too large to serialize in one piece; otherwise empty. <see cref="LargeValueJson"/> writes it in
    /// place of the empty <see cref="Value"/> or <see cref="ValueBase64"/>.
    /// </summary>
    internal ReadOnlyMemory<byte> LargeValue { get; private init; }

    /// <summary>Describes the result of reading a key.</summary>
    /// <param name="clock">Converts the key's expiry to Unix time.</param>
    /// <param name="elements">The rendered elements of a collection; null to leave them out.</param>
    /// <param name="token">The session token; null to use the log position of the value.</param>
    public static KeyInfo Create(
        ReadOnlySpan<byte> key, ReadResult result, ClockSteps clock, object? elements = null, string? token = null)
    {
        string? text = null;
        string? base64 = null;
        string? typeName = null;
        ReadOnlyMemory<byte> largeValue = default;
        if (result.Value is { } value)
        {
            if (result.Type.IsInline && value.Length > Limits.LargeBytes)
            {
                largeValue = value;
                (text, base64) = Utf8.IsValid(value.Span) ? ("", default(string)) : (null, "");
            }
            else if (result.Type.IsInline)
            {
                (text, base64) = ApiJson.ToTextOrBase64(value.Span);
            }
            else
            {
                typeName = result.Kind.ApiName;
            }
        }

        var expiresAtMs = Math.Min(clock.ToUnixMs(result.ExpiresAtMs), MaxExpiresAtMs);
        DateTime? expiresAt =
            expiresAtMs == 0 ? null : DateTimeOffset.FromUnixTimeMilliseconds(expiresAtMs).UtcDateTime;
        var position = result.Position;
        var (keyText, keyBase64) = KeyEncoding.ToTextOrBase64(key);
        return new KeyInfo(
            keyText,
            keyBase64,
            elements ?? text,
            base64,
            typeName,
            expiresAt,
            position.Index,
            position.Term,
            token ?? position.ToString())
        {
            LargeValue = largeValue,
        };
    }
}
