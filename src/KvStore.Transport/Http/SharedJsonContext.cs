using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Serialization;

namespace KvStore.Transport;

/// <summary>Source-generated JSON metadata for the bodies that both a node and a proxy send.</summary>
[JsonSerializable(typeof(ApiProblem))]
[JsonSerializable(typeof(HealthInfo))]
internal sealed partial class SharedJsonContext : JsonSerializerContext
{
    /// <summary>The metadata with the API's conventions: snake_case, no nulls, and minimal escaping.</summary>
    public static SharedJsonContext Api { get; } = new(new JsonSerializerOptions
    {
        PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower,
        DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull,
        Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
    });
}
