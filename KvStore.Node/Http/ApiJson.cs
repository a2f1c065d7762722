using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
using System.Text.Unicode;
using KvStore.Storage;

namespace KvStore.Node.Http;

/// <summary><c>GET /</c>. Followers and W are there on the leader alone, where the leader is on a follower.</summary>
internal sealed record NodeInfo(
    string Role,
    string Id,
    int Pid,
    IReadOnlyList<string>? Followers,
    int? WriteQuorum,
    string? Leader,
    string? ClusterId,
    string StoreId,
    long Term,
    long LastIndex,
    long CommitIndex,
    long AppliedIndex,
    string? Problem);

/// <summary><c>GET /health</c>.</summary>
internal sealed record HealthInfo(
    string Status, string Role, string? Id, string? Detail, IReadOnlyList<string>? Reasons);

/// <summary><c>GET /keys/{key}</c>, and a change that <c>GET /watch</c> tells of.</summary>
/// <param name="Value">
/// A text; null when it is not UTF-8, and of a delete. Of a hash or a sorted set it is an object of fields, or of
/// members with their scores; of another collection a list. Bytes that are no text are <c>{"base64":"…"}</c> there. A
/// change tells of none of these.
/// </param>
/// <param name="ValueBase64">A value that is not UTF-8.</param>
/// <param name="Type">Of a collection: what it is.</param>
/// <param name="ExpiresAt">
/// Absent when the value does not end. Not how long it has left: one ETag stands for one answer.
/// </param>
internal sealed record KeyInfo(
    string Key,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.Never)] object? Value,
    string? ValueBase64,
    string? Type,
    DateTime? ExpiresAt,
    long Version,
    long Term,
    string Token)
{
    // In the year 9999: no JSON date is later.
    private static readonly long LastMs = DateTimeOffset.MaxValue.ToUnixTimeMilliseconds();

    /// <summary>What a key holds.</summary>
    /// <param name="elements">Those of a collection.</param>
    /// <param name="token">What a session has seen with it; null for nothing more.</param>
    public static KeyInfo Create(
        ReadOnlySpan<byte> key, ReadResult found, object? elements = null, string? token = null)
    {
        var type = found.Value is null || found.Type == DataType.String ? null : CollectionJson.GetTypeName(found.Type);
        var at = found.Position;
        var (text, base64) = found.Value is { } value && type is null ? ApiJson.ToTextOrBase64(value.Span) : default;
        DateTime? end = found.ExpiresAtMs == 0 ? null
            : DateTimeOffset.FromUnixTimeMilliseconds(Math.Min(found.ExpiresAtMs, LastMs)).UtcDateTime;
        return new KeyInfo(
            Encoding.UTF8.GetString(key),
            elements ?? text,
            base64,
            type,
            end,
            at.Index,
            at.Term,
            token ?? at.ToString());
    }
}

/// <summary>A write that has its quorum.</summary>
/// <param name="Count">Of a batch, which has no key and value: how many writes it has.</param>
/// <param name="Committed">Whether it survives every failover.</param>
internal sealed record WriteInfo(
    string Status,
    string? Key,
    string? Value,
    string? ValueBase64,
    int? Count,
    int ReplicatedTo,
    int TotalFollowers,
    int WriteQuorum,
    double LatencySeconds,
    long Version,
    long Term,
    bool Committed,
    string Token);

/// <summary><c>GET /config/quorum</c>.</summary>
internal sealed record QuorumInfo(int Quorum, int TotalFollowers);

/// <summary><c>POST /config/quorum</c>.</summary>
internal sealed record QuorumChange(string Status, int OldQuorum, int NewQuorum, int TotalFollowers);

/// <summary><c>/config/lag</c>.</summary>
internal sealed record LagInfo(int MinDelayMs, int MaxDelayMs);

/// <summary>
/// <c>POST /admin/replication/{follower}/pause</c> and <c>/resume</c>, <c>/admin/handover</c> and <c>/admin/cut</c>.
/// </summary>
internal sealed record AdminInfo(string Status, string Node);

/// <summary>
/// The body of <c>POST /keys</c>, for the OpenAPI document; it is read by <see cref="JsonBodyReader"/>.
/// </summary>
internal sealed record WriteBody(string Key, string? Value, string? ValueBase64 = null, double? TtlSeconds = null);

/// <summary>The body of <c>POST /batch</c>, for the OpenAPI document.</summary>
internal sealed record BatchBody(IReadOnlyList<BatchWrite> Writes);

/// <summary>A write in a batch: a value, or a delete.</summary>
/// <param name="IfMatch">The ETag that the key's value must have, without quotes, or <c>*</c> for any.</param>
/// <param name="IfNoneMatch">The one that it must not have; <c>*</c>: the key must have no value.</param>
internal sealed record BatchWrite(
    string Key,
    string? Value,
    string? ValueBase64,
    double? TtlSeconds,
    bool? Delete,
    string? IfMatch,
    string? IfNoneMatch);

/// <summary>The body of <c>POST /config/quorum</c>, for the OpenAPI document.</summary>
internal sealed record QuorumBody(int Quorum);

/// <summary>The list of keys; the whole one is streamed.</summary>
/// <param name="Next">Of a part: what to send as <c>after</c> for the next one; absent when there is none.</param>
internal sealed record KeysInfo(IReadOnlyList<string> Keys, string? Next, string Token);

/// <summary>The whole state, for the OpenAPI document; it is streamed.</summary>
/// <param name="StoreBase64">The values that are not UTF-8, which are null in the store.</param>
/// <param name="Types">
/// The keys that hold no strings, and what they hold: that is null in the store, and read key by key.
/// </param>
internal sealed record StateInfo(
    IReadOnlyDictionary<string, string?> Store, IReadOnlyDictionary<string, string>? StoreBase64,
    IReadOnlyDictionary<string, string>? Types, int KeysCount,
    IReadOnlyDictionary<string, long> Versions, string? FollowerId, string Token);

/// <summary>The JSON of the HTTP contract: snake case, nothing for null, text as it is.</summary>
internal static class ApiJson
{
    /// <summary>Escapes what JSON requires, and what lies beyond U+FFFF; keys and values are any text.</summary>
    public static readonly JavaScriptEncoder Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping;

    /// <summary>What every answer is written with.</summary>
    public static JsonSerializerOptions Options { get; } = Configure(new JsonSerializerOptions());

    /// <summary>A value as it stands in JSON: as text, or in base64 when it is not UTF-8.</summary>
    public static (string? Text, string? Base64) ToTextOrBase64(ReadOnlySpan<byte> value) =>
        Utf8.IsValid(value) ? (Encoding.UTF8.GetString(value), null) : (null, Convert.ToBase64String(value));

    /// <summary>Sets the rules of the contract.</summary>
    public static JsonSerializerOptions Configure(JsonSerializerOptions options)
    {
        options.PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower;
        options.DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull;
        options.Encoder = Encoder;
        options.TypeInfoResolverChain.Insert(0, ApiJsonContext.Default);
        return options;
    }

    /// <summary>Writes an answer, or a part of one.</summary>
    /// <typeparam name="T">One of <see cref="ApiJsonContext"/>.</typeparam>
    public static byte[] Serialize<T>(T value) =>
        JsonSerializer.SerializeToUtf8Bytes(value, (JsonTypeInfo<T>)Options.GetTypeInfo(typeof(T)));
}

/// <summary>
/// What answers and bodies consist of is worked out by the compiler, so that a node starts faster and can be a native
/// program.
/// </summary>
[JsonSerializable(typeof(NodeInfo))]
[JsonSerializable(typeof(HealthInfo))]
[JsonSerializable(typeof(KeyInfo))]
[JsonSerializable(typeof(JsonNode))] // The elements of a collection.
[JsonSerializable(typeof(KeysInfo))]
[JsonSerializable(typeof(StateInfo))]
[JsonSerializable(typeof(DigestInfo))]
[JsonSerializable(typeof(WriteBody))]
[JsonSerializable(typeof(BatchBody))]
[JsonSerializable(typeof(WriteInfo))]
[JsonSerializable(typeof(WriteStatusInfo))]
[JsonSerializable(typeof(WriteStatisticsInfo))]
[JsonSerializable(typeof(ReplicationInfo))]
[JsonSerializable(typeof(QuorumBody))]
[JsonSerializable(typeof(QuorumInfo))]
[JsonSerializable(typeof(QuorumChange))]
[JsonSerializable(typeof(LagInfo))]
[JsonSerializable(typeof(AdminInfo))]
[JsonSerializable(typeof(ApiProblem))]
internal sealed partial class ApiJsonContext : JsonSerializerContext;
