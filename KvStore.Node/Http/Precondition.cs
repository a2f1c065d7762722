using KvStore.Storage;
using Microsoft.Extensions.Primitives;
using Microsoft.Net.Http.Headers;

namespace KvStore.Node.Http;

/// <summary>
/// What must hold of a key for a call to be carried out: <c>If-Match</c> and <c>If-None-Match</c> (RFC 9110, section
/// 13.1). The entity tag of a value is the place of its write in the log, which no other write ever has.
/// </summary>
/// <param name="IfMatch">
/// One of them must be the value's, or <c>*</c> be there and any value; null for no such condition.
/// </param>
/// <param name="IfNoneMatch">None of them may be.</param>
internal sealed record Precondition(IList<EntityTagHeaderValue>? IfMatch, IList<EntityTagHeaderValue>? IfNoneMatch)
{
    /// <summary>The entity tag of what was written there.</summary>
    public static string FormatETag(LogPosition at) => $"\"{at}\"";

    /// <summary>Reads the headers of a request.</summary>
    /// <returns>Null when they have none.</returns>
    public static Precondition? Read(IHeaderDictionary headers) =>
        TryParse(headers.IfMatch, out var ifMatch) && TryParse(headers.IfNoneMatch, out var ifNoneMatch)
            ? Of(ifMatch, ifNoneMatch)
            : throw new ApiException(ApiProblem.Unprocessable(
                "If-Match and If-None-Match take the ETag of an earlier answer with its quotes, such as \"3-17\", a list of these, or *."));

    /// <summary>Reads the fields <c>if_match</c> and <c>if_none_match</c>, where a tag needs no quotes.</summary>
    /// <returns>Null when they are not there.</returns>
    public static Precondition? Read(JsonBodyReader fields) =>
        Of(ReadTags(fields, "if_match"), ReadTags(fields, "if_none_match"));

    /// <summary>Whether the call may be carried out.</summary>
    public bool IsSatisfiedBy(ReadResult found) =>
        (IfMatch is null || Matches(IfMatch, found, isStrong: true)) && !IsNotModified(found);

    /// <summary>Whether the client has the value already.</summary>
    public bool IsNotModified(ReadResult found) =>
        IfNoneMatch is not null && Matches(IfNoneMatch, found, isStrong: false);

    /// <summary>What a client is told when it does not hold.</summary>
    public static ApiProblem CreateFailure(byte[] key, ReadResult found)
    {
        var name = Encoding.UTF8.GetString(key);
        var exists = found.Value is not null;
        var now = exists ? $"has the ETag {FormatETag(found.Position)}" : "has no value";
        return new ApiProblem(
            StatusCodes.Status412PreconditionFailed,
            $"The condition does not hold: '{ApiProblem.Truncate(name)}' {now} now.")
        {
            Key = name,
            Version = exists ? found.Position.Index : null,
            Term = exists ? found.Position.Term : null,
        };
    }

    public override string ToString() => $"{string.Join(',', IfMatch ?? [])};{string.Join(',', IfNoneMatch ?? [])}";

    private static Precondition? Of(IList<EntityTagHeaderValue>? ifMatch, IList<EntityTagHeaderValue>? ifNoneMatch) =>
        ifMatch is null && ifNoneMatch is null ? null : new Precondition(ifMatch, ifNoneMatch);

    private static bool Matches(IList<EntityTagHeaderValue> tags, ReadResult found, bool isStrong)
    {
        var tag = new EntityTagHeaderValue(FormatETag(found.Position));
        return found.Value is not null
            && tags.Any(sent => sent.Equals(EntityTagHeaderValue.Any) || sent.Compare(tag, isStrong));
    }

    private static IList<EntityTagHeaderValue>? ReadTags(JsonBodyReader fields, string name)
    {
        IList<EntityTagHeaderValue>? tags = null;
        if (fields.Has(name) && fields.ReadString(name) is { } text
            && !TryParse(text is "*" or ['"' or 'W', ..] ? text : $"\"{text}\"", out tags))
        {
            fields.AddFieldError(
                name, $"is '{ApiProblem.Truncate(text)}': give the ETag of an earlier answer, such as 3-17, or *.");
        }

        return tags;
    }

    private static bool TryParse(StringValues sent, out IList<EntityTagHeaderValue>? tags)
    {
        tags = null;
        return sent.Count == 0 || EntityTagHeaderValue.TryParseStrictList(sent.ToArray()!, out tags);
    }
}
