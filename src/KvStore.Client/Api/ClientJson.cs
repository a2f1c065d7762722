using System.Text.Json;
using System.Text.Json.Serialization;

namespace KvStore.Client;

/// <summary>The fields of an error response (RFC 9457) that a client acts on.</summary>
internal sealed record ProblemInfo(string? Detail, string? Outcome);

/// <summary>The JSON conventions of the bodies that a client sends and reads.</summary>
internal static class ClientJson
{
    public static readonly JsonSerializerOptions Options = new()
    {
        PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower,
        DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull,
    };

    /// <summary>Reads a body as UTF-8. Another server may name a character set that .NET cannot decode.</summary>
    /// <exception cref="JsonException">The body is not of this type.</exception>
    public static async Task<T?> ReadAsync<T>(HttpResponseMessage response, CancellationToken cancellationToken)
    {
        var body = await response.Content.ReadAsStreamAsync(cancellationToken);
        return await JsonSerializer.DeserializeAsync<T>(body, Options, cancellationToken);
    }
}
