namespace KvStore.Node.Http;

// These records only describe request bodies in the OpenAPI document. JsonBodyReader does the actual parsing.

/// <summary>The request body of <c>POST /keys</c>.</summary>
internal sealed record WriteBody(string Key, string? Value, string? ValueBase64 = null, double? TtlSeconds = null);

/// <summary>The request body of <c>POST /batch</c>.</summary>
internal sealed record BatchBody(IReadOnlyList<BatchWrite> Writes);

/// <summary>One put or delete in a batch.</summary>
/// <param name="IfMatch">The ETag that the key must have (quotes optional), or <c>*</c> if the key must exist.</param>
/// <param name="IfNoneMatch">An ETag that the key must not have, or <c>*</c> if the key must not exist.</param>
internal sealed record BatchWrite(
    string Key,
    string? Value,
    string? ValueBase64,
    double? TtlSeconds,
    bool? Delete,
    string? IfMatch,
    string? IfNoneMatch);

/// <summary>The request body of <c>POST /config/quorum</c>.</summary>
internal sealed record QuorumBody(int Quorum);

/// <summary>The request body of <c>POST /admin/members</c>.</summary>
/// <param name="Id">The new node's <c>NODE_ID</c>.</param>
/// <param name="Url">The address at which the other members reach it.</param>
internal sealed record MemberBody(string Id, string Url);
