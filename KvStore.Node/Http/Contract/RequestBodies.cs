namespace KvStore.Node.Http;

/// <summary>The request body of <c>POST /keys</c>.</summary>
/// <param name="IfMatch">The ETag that the key must have (quotes optional), or <c>*</c> if the key must exist.</param>
/// <param name="IfNoneMatch">An ETag that the key must not have, or <c>*</c> if the key must not exist.</param>
internal record PutBody(
    Utf8Text Key, Utf8Text? Value, byte[]? ValueBase64, double? TtlSeconds, string? IfMatch, string? IfNoneMatch);

/// <summary>The request body of <c>POST /batch</c>.</summary>
internal sealed record BatchBody(IReadOnlyList<BatchWrite> Writes);

/// <summary>One put or delete in a batch.</summary>
internal sealed record BatchWrite(
    Utf8Text Key,
    Utf8Text? Value,
    byte[]? ValueBase64,
    double? TtlSeconds,
    bool? Delete,
    string? IfMatch,
    string? IfNoneMatch)
    : PutBody(Key, Value, ValueBase64, TtlSeconds, IfMatch, IfNoneMatch);
