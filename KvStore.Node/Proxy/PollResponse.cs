using System.Text.Json.Serialization;

namespace KvStore.Node.Proxy;

/// <summary>What a proxy reads from a node's response to <c>GET /</c>.</summary>
internal sealed record PollResponse(
    string Role, string Id, string? ClusterId, long Term, long CommitIndex, IReadOnlyList<MemberInfo>? Members)
{
    public NodeReport ToReport() => new(Id, ClusterId, Term, CommitIndex, IsLeader: Role == "leader", Members);
}

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.SnakeCaseLower)]
[JsonSerializable(typeof(PollResponse))]
internal sealed partial class PollJsonContext : JsonSerializerContext;
