namespace KvStore.Node.Http;

// These records only describe request bodies in the OpenAPI document. JsonBodyReader does the actual parsing.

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
