using System.Text.Json;
using System.Text.Json.Serialization;

namespace KvStore.Client;

/// <summary>The fields of an error response (RFC 9457) that a client acts on.</summary>
internal sealed record ProblemInfo(string? Detail, string? Outcome);

/// <summary>Source-generated JSON metadata for the bodies that a client sends and reads.</summary>
[JsonSourceGenerationOptions(
    PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull,
    GenerationMode = JsonSourceGenerationMode.Metadata)]
[JsonSerializable(typeof(AdminInfo))]
[JsonSerializable(typeof(BackupInfo))]
[JsonSerializable(typeof(DataEdit))]
[JsonSerializable(typeof(KeyPage))]
[JsonSerializable(typeof(LocationsInfo))]
[JsonSerializable(typeof(ValuePage))]
[JsonSerializable(typeof(DigestInfo))]
[JsonSerializable(typeof(LagInfo))]
[JsonSerializable(typeof(MemberBody))]
[JsonSerializable(typeof(MembersInfo))]
[JsonSerializable(typeof(NodeInfo))]
[JsonSerializable(typeof(ProblemInfo))]
[JsonSerializable(typeof(QuorumBody))]
[JsonSerializable(typeof(QuorumChange))]
[JsonSerializable(typeof(QuorumInfo))]
[JsonSerializable(typeof(ReplicationInfo))]
[JsonSerializable(typeof(TextValue))]
[JsonSerializable(typeof(WriteBody))]
[JsonSerializable(typeof(WriteInfo))]
[JsonSerializable(typeof(WriteStatisticsInfo))]
[JsonSerializable(typeof(WriteStatusInfo))]
internal sealed partial class ClientJsonContext : JsonSerializerContext
{
    /// <summary>Reads a body as UTF-8. Another server may name a character set that .NET cannot decode.</summary>
    /// <exception cref="JsonException">The body is not of this type.</exception>
    public static async Task<T?> ReadAsync<T>(HttpResponseMessage response, CancellationToken cancellationToken)
    {
        var body = await response.Content.ReadAsStreamAsync(cancellationToken);
        return await JsonSerializer.DeserializeAsync<T>(body, Default.Options, cancellationToken);
    }
}
