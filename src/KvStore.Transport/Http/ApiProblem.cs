using System.Text.Json;
using System.Text.Json.Serialization;
using Microsoft.AspNetCore.WebUtilities;

namespace KvStore.Transport;

/// <summary>
/// An error response in the problem details format (RFC 9457). The nullable properties are extension members or
/// headers, and are omitted when null.
/// </summary>
/// <param name="Status">The HTTP status code.</param>
/// <param name="Detail">A plain-text explanation of what was wrong and what the client can do about it.</param>
public sealed record ApiProblem(int Status, string Detail) : IResult
{
    /// <summary>The content type of the response.</summary>
    public const string MediaType = "application/problem+json";

    /// <summary>The write was appended to the leader's log, and may be either committed or lost later.</summary>
    public const string UnknownOutcome = "unknown";

    /// <summary>The write was never appended to the log, so it is safe to retry.</summary>
    public const string RejectedOutcome = "rejected";

    private const int MaxQuotedLength = 60;

    /// <summary>The response for a path that does not exist.</summary>
    public static ApiProblem NotFound { get; } = new(StatusCodes.Status404NotFound, "Not Found");

    /// <summary>The response to a read or delete of a key that does not exist.</summary>
    public static ApiProblem KeyNotFound { get; } = new(StatusCodes.Status404NotFound, "Key not found");

    /// <summary>Always <c>about:blank</c>: problem types have no documentation pages of their own.</summary>
    public string Type { get; } = "about:blank";

    /// <summary>The reason phrase of the status code.</summary>
    public string Title => ReasonPhrases.GetReasonPhrase(Status);

    /// <summary>Validation errors by field path, such as <c>writes[2].key</c>.</summary>
    public IReadOnlyDictionary<string, string[]>? Errors { get; init; }

    /// <summary>The outcome of a failed write: <c>rejected</c> or <c>unknown</c>.</summary>
    public string? Outcome { get; init; }

    /// <summary>The key whose precondition failed.</summary>
    public string? Key { get; init; }

    /// <summary>Replaces <see cref="Key"/> if the key is not text.</summary>
    public string? KeyBase64 { get; init; }

    /// <summary>The number of followers that had acknowledged the write when it failed.</summary>
    public int? ReplicatedTo { get; init; }

    /// <summary>The number of acknowledgements that the write needed.</summary>
    public int? WriteQuorum { get; init; }

    /// <summary>The log index of the failed write or, if a precondition failed, of the key's current value.</summary>
    public long? Version { get; init; }

    /// <summary>The term of the log entry at <see cref="Version"/>.</summary>
    public long? Term { get; init; }

    /// <summary>The session token for the client's next request. Also sent as a header.</summary>
    public string? Token { get; init; }

    /// <summary>The leader's public URL, when the request has to go there.</summary>
    public string? Leader { get; init; }

    /// <summary>Whether the response has the header <see cref="ApiHeaders.NotLeader"/>.</summary>
    [JsonIgnore]
    public bool IsNotLeader { get; init; }

    /// <summary>The <c>Allow</c> header; null keeps the header that routing has set.</summary>
    [JsonIgnore]
    public string? Allow { get; init; }

    /// <summary>The <c>Location</c> header of a redirect.</summary>
    [JsonIgnore]
    public string? Location { get; init; }

    /// <summary>The <c>WWW-Authenticate</c> header of a 401; null keeps the header that the endpoint has set.</summary>
    [JsonIgnore]
    public string? Challenge { get; init; }

    /// <summary>Creates a 422: the request is invalid, so retrying it unchanged cannot succeed.</summary>
    public static ApiProblem Unprocessable(string detail) => new(StatusCodes.Status422UnprocessableEntity, detail);

    /// <summary>Creates a 503 for a transient failure.</summary>
    public static ApiProblem Unavailable(string detail) => new(StatusCodes.Status503ServiceUnavailable, detail);

    /// <summary>Creates a 503 for a write that was rejected for a transient reason.</summary>
    public static ApiProblem WriteRejected(string reason) =>
        Unavailable($"{reason} Nothing was written.") with { Outcome = RejectedOutcome };

    /// <summary>Creates the 413 for a request body that exceeds <see cref="ApiLimits.MaxBodyBytes"/>.</summary>
    /// <param name="contentLength">The body's declared length in bytes; null if it is unknown.</param>
    public static ApiProblem BodyTooLarge(long? contentLength)
    {
        var size = contentLength is null ? "too large" : $"{contentLength} bytes";
        var detail = $"The request body is {size}. The limits are {ApiLimits.MaxBodyBytes} bytes for the body, "
            + $"{ApiLimits.MaxValueBytes} bytes (1 MiB) for a value, and {ApiLimits.MaxKeyBytes} bytes for a key.";
        return new ApiProblem(StatusCodes.Status413PayloadTooLarge, detail)
        {
            Errors = new Dictionary<string, string[]> { ["body"] = [detail] },
        };
    }

    /// <summary>Shortens client input for quoting in a <see cref="Detail"/>, keeping surrogate pairs intact.</summary>
    public static string Truncate(string input)
    {
        if (input.Length <= MaxQuotedLength)
        {
            return input;
        }

        var length = char.IsHighSurrogate(input[MaxQuotedLength - 1]) ? MaxQuotedLength - 1 : MaxQuotedLength;
        return $"{input[..length]}…";
    }

    /// <summary>Writes the problem as the response.</summary>
    public Task ExecuteAsync(HttpContext httpContext)
    {
        var headers = httpContext.Response.Headers;
        headers.Location = Location;
        headers[ApiHeaders.SessionToken] = Token;
        headers[ApiHeaders.NotLeader] = IsNotLeader ? "true" : null;
        headers.WWWAuthenticate = Challenge ?? headers.WWWAuthenticate;
        headers.Allow = Allow ?? headers.Allow;

        // Retrying a write whose outcome is unknown could apply it twice, so that response does not invite a retry.
        if (Status == StatusCodes.Status503ServiceUnavailable && Outcome != UnknownOutcome)
        {
            headers.RetryAfter = "1";
        }

        var body = JsonSerializer.SerializeToUtf8Bytes(this, SharedJsonContext.Api.ApiProblem);
        httpContext.Response.StatusCode = Status;
        httpContext.Response.ContentType = MediaType;
        httpContext.Response.ContentLength = body.Length;
        httpContext.Response.BodyWriter.Write(body);
        return Task.CompletedTask;
    }
}
