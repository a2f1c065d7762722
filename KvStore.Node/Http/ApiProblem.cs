using System.Text.Json.Serialization;
using Microsoft.AspNetCore.WebUtilities;

namespace KvStore.Node.Http;

/// <summary>
/// An error, as problem details (RFC 9457): <see cref="Detail"/> is one plain sentence that says what was wrong and
/// what to do. The further members are there where the contract names them.
/// </summary>
internal sealed record ApiProblem(int Status, string Detail) : IResult
{
    public const string MediaType = "application/problem+json";

    private const int ShownMax = 60;

    /// <summary>No error has a page of its own.</summary>
    public string Type { get; } = "about:blank";

    public string Title => ReasonPhrases.GetReasonPhrase(Status);

    /// <summary>By field, what is wrong with it.</summary>
    public IReadOnlyDictionary<string, string[]>? Errors { get; init; }

    /// <summary>Of a write: <c>rejected</c> or <c>unknown</c> (HONEST).</summary>
    public string? Outcome { get; init; }

    /// <summary>Whose value is not as the condition wants it.</summary>
    public string? Key { get; init; }

    /// <summary>Of a write: the number of followers that had confirmed.</summary>
    public int? ReplicatedTo { get; init; }

    public int? WriteQuorum { get; init; }

    public long? Version { get; init; }

    public long? Term { get; init; }

    /// <summary>What the client's session has seen with this answer.</summary>
    public string? Token { get; init; }

    /// <summary>On a follower: where writes go.</summary>
    public string? Leader { get; init; }

    /// <summary>The methods that the path has, where they are other ones than routing knows.</summary>
    [JsonIgnore]
    public string? Allow { get; init; }

    [JsonIgnore]
    public string? Location { get; init; }

    /// <summary>Of 401: how the client can show who it is.</summary>
    [JsonIgnore]
    public string? Challenge { get; init; }

    /// <summary>What the client sent is wrong, and will be the next time.</summary>
    public static ApiProblem Unprocessable(string detail) => new(StatusCodes.Status422UnprocessableEntity, detail);

    /// <summary>A refusal that passes: the client may come back in a second.</summary>
    public static ApiProblem Unavailable(string detail) => new(StatusCodes.Status503ServiceUnavailable, detail);

    /// <summary>What a client sent, short enough for a <see cref="Detail"/> that says what is wrong with it.</summary>
    public static string Truncate(string sent) =>
        sent.Length <= ShownMax
            ? sent
            : $"{sent[..(char.IsHighSurrogate(sent[ShownMax - 1]) ? ShownMax - 1 : ShownMax)]}…";

    public Task ExecuteAsync(HttpContext httpContext)
    {
        var headers = httpContext.Response.Headers;
        headers.Location = Location;
        headers[SessionToken.HeaderName] = Token;
        headers.WWWAuthenticate = Challenge ?? headers.WWWAuthenticate; // The other nodes' endpoint has named it.
        headers.Allow = Allow ?? headers.Allow; // Routing may have named the methods.
        if (Status == StatusCodes.Status503ServiceUnavailable && Outcome != WriteEndpoints.UnknownOutcome)
        {
            headers.RetryAfter = "1"; // By then it has passed, as a rule.
        }

        return JsonResponse.Create(this, Status, MediaType).ExecuteAsync(httpContext);
    }
}

/// <summary>Ends a request with a problem, wherever that is found; <see cref="ErrorHandling"/> answers it.</summary>
internal sealed class ApiException(ApiProblem problem) : Exception(problem.Detail)
{
    public ApiProblem Problem => problem;

    public static void ThrowIf(bool isSo, ApiProblem problem)
    {
        if (isSo)
        {
            throw new ApiException(problem);
        }
    }

    /// <summary>Reads a whole number out of a path, a query or a header.</summary>
    /// <exception cref="ApiException">It is none, or out of its range.</exception>
    public static long ParseInteger(string name, string text, long min = 0, long max = long.MaxValue) =>
        long.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out var number)
            && number >= min
            && number <= max ? number
            : throw new ApiException(ApiProblem.Unprocessable(
                $"{name} is '{ApiProblem.Truncate(text)}': it is a whole number from {min} to {max}."));
}
