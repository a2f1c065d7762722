using KvStore.Storage;
using KvStore.Transport;
using Microsoft.Extensions.Primitives;
using Microsoft.Net.Http.Headers;

namespace KvStore.Node.Http;

/// <summary>
/// The <c>If-Match</c> and <c>If-None-Match</c> conditions on one key (RFC 9110, section 13.1). A value's ETag is the
/// log position (term and index) of its write, which is unique even across failovers. See also
/// <see cref="WithVersion"/>.
/// </summary>
/// <param name="IfMatch">ETags of which one must match; <c>*</c> matches any existing key. Null if absent.</param>
/// <param name="IfNoneMatch">ETags of which none may match. Null if absent.</param>
internal sealed record Precondition(IList<EntityTagHeaderValue>? IfMatch, IList<EntityTagHeaderValue>? IfNoneMatch)
{
    /// <summary>
    /// Gives the result of a read the position that HTTP clients see as its version and ETag: that of the key's write,
    /// or of a later <c>SWAPDB</c> or <c>FLUSHDB</c> that replaced the selected database. One entry can write the same
    /// key in two databases, so the position of the write alone would match another value after a swap.
    /// </summary>
    public static ReadResult WithVersion(Transaction txn, ReadResult result) =>
        result with { Position = result.Position.Max(txn.AssignedPosition) };

    /// <summary>Reads the conditional headers of a request.</summary>
    /// <returns>Null if the request has neither header.</returns>
    /// <exception cref="ApiException">422: a header is malformed.</exception>
    public static Precondition? Read(IHeaderDictionary headers)
    {
        if (!TryParseTags(headers.IfMatch, out var ifMatch) || !TryParseTags(headers.IfNoneMatch, out var ifNoneMatch))
        {
            throw new ApiException(ApiProblem.Unprocessable(
                "If-Match and If-None-Match must be a quoted ETag from an earlier response, such as \"3-17\", "
                + "a list of such ETags, or *."));
        }

        return CreateOrNull(ifMatch, ifNoneMatch);
    }

    /// <summary>Reads the fields <c>if_match</c> and <c>if_none_match</c>, in which quotes are optional.</summary>
    /// <returns>Null if the object has neither field.</returns>
    public static Precondition? Read(string? ifMatch, string? ifNoneMatch, FieldErrors errors) =>
        CreateOrNull(ReadTags("if_match", ifMatch, errors), ReadTags("if_none_match", ifNoneMatch, errors));

    /// <summary>Builds the 412 response, which reports the key's current version.</summary>
    public static ApiProblem CreateFailure(byte[] key, ReadResult current, string? shard)
    {
        var (text, base64) = KeyEncoding.ToTextOrBase64(key);
        var exists = current.Value is not null;
        var state = exists ? $"has the ETag {new ShardPosition(current.Position, shard).ToETag()}" : "does not exist";
        return new ApiProblem(
            StatusCodes.Status412PreconditionFailed,
            $"The precondition failed: the key '{ApiProblem.Truncate(text ?? base64!)}' {state}.")
        {
            Key = text,
            KeyBase64 = base64,
            Version = exists ? current.Position.Index : null,
            Term = exists ? current.Position.Term : null,
        };
    }

    /// <summary>Returns whether the key's current value meets both conditions.</summary>
    public bool IsSatisfiedBy(ReadResult current, string? shard) => MeetsIfMatch(current, shard)
        && (IfNoneMatch is null || !Matches(IfNoneMatch, current, shard, useStrongComparison: false));

    /// <summary>Returns whether <c>If-Match</c> holds, which is evaluated first (RFC 9110, section 13.2.2).</summary>
    public bool MeetsIfMatch(ReadResult current, string? shard) =>
        IfMatch is null || Matches(IfMatch, current, shard, useStrongComparison: true);

    /// <summary>
    /// Formats the conditions for <see cref="WriteRequest.ComputeFingerprint"/>. Fingerprints are stored in the log, so
    /// this format must not change.
    /// </summary>
    public override string ToString() => $"{string.Join(',', IfMatch ?? [])};{string.Join(',', IfNoneMatch ?? [])}";

    private static Precondition? CreateOrNull(
        IList<EntityTagHeaderValue>? ifMatch, IList<EntityTagHeaderValue>? ifNoneMatch) =>
        ifMatch is null && ifNoneMatch is null ? null : new Precondition(ifMatch, ifNoneMatch);

    private static bool Matches(
        IList<EntityTagHeaderValue> tags, ReadResult current, string? shard, bool useStrongComparison)
    {
        if (current.Value is null)
        {
            return false;
        }

        var currentTag = new EntityTagHeaderValue(new ShardPosition(current.Position, shard).ToETag());
        return tags.Any(tag => tag.Equals(EntityTagHeaderValue.Any) || tag.Compare(currentTag, useStrongComparison));
    }

    private static IList<EntityTagHeaderValue>? ReadTags(string name, string? text, FieldErrors errors)
    {
        if (text is null)
        {
            return null;
        }

        // The wildcard, a quoted tag and a weak tag (W/"…") are already in header syntax.
        var hasHeaderSyntax = text == "*" || text.StartsWith('"') || text.StartsWith('W');
        if (!TryParseTags(hasHeaderSyntax ? text : $"\"{text}\"", out var tags))
        {
            errors.Add(
                name,
                $"must be * or an ETag from an earlier response, such as 3-17, but is '{ApiProblem.Truncate(text)}'.");
        }

        return tags;
    }

    // An absent header is valid and yields null.
    private static bool TryParseTags(StringValues header, out IList<EntityTagHeaderValue>? tags)
    {
        tags = null;
        return header.Count == 0 || EntityTagHeaderValue.TryParseStrictList(header.ToArray()!, out tags);
    }
}
