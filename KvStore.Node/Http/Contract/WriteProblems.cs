using KvStore.Node.Replication;
using KvStore.Storage;

namespace KvStore.Node.Http;

/// <summary>
/// The error responses to writes. Their <c>outcome</c> tells the client whether the write may still take effect
/// (the Accurate Outcomes guarantee in docs/architecture.md).
/// </summary>
internal static class WriteProblems
{
    /// <summary>The write was appended to the leader's log, and may be either committed or lost later.</summary>
    public const string UnknownOutcome = "unknown";

    /// <summary>The write was never appended to the log, so it is safe to retry.</summary>
    public const string RejectedOutcome = "rejected";

    /// <summary>Creates a 503 for a write that was rejected for a transient reason.</summary>
    public static ApiProblem Unavailable(string reason) =>
        ApiProblem.Unavailable($"{reason} Nothing was written.") with { Outcome = RejectedOutcome };

    /// <summary>Creates the 507 for a write that would exceed the quota.</summary>
    public static ApiProblem OutOfSpace(string reason) =>
        new(StatusCodes.Status507InsufficientStorage, $"{reason} Nothing was written.") { Outcome = RejectedOutcome };

    /// <summary>Creates a 422 for a write that was rejected and cannot succeed if it is retried unchanged.</summary>
    public static ApiProblem Unprocessable(string reason) =>
        ApiProblem.Unprocessable($"{reason} Nothing was written.") with { Outcome = RejectedOutcome };

    /// <summary>Creates the 503 for a write that is in the log but was not acknowledged or committed in time.</summary>
    /// <param name="token">The session token for the client's next request.</param>
    public static ApiProblem Unknown(WriteResult.Unknown result, string token)
    {
        var summary = result.ReplicatedTo < result.WriteQuorum
            ? "Write quorum not met."
            : "The write is not committed.";
        var detail = $"{summary} Got {result.ReplicatedTo}/{result.WriteQuorum} confirmations. {result.Reason} "
            + "The write may or may not take effect; "
            + $"GET /writes/{result.Index}?term={result.Term} reports its outcome.";
        return new ApiProblem(StatusCodes.Status503ServiceUnavailable, detail)
        {
            Outcome = UnknownOutcome,
            ReplicatedTo = result.ReplicatedTo,
            WriteQuorum = result.WriteQuorum,
            Version = result.Index,
            Term = result.Term,
            Token = token,
        };
    }

    /// <summary>Creates the 413 for a request body that exceeds <see cref="ApiLimits.MaxBodyBytes"/>.</summary>
    /// <param name="contentLength">The body's declared length in bytes; null if it is unknown.</param>
    public static ApiProblem BodyTooLarge(long? contentLength)
    {
        var size = contentLength is null ? "too large" : $"{contentLength} bytes";
        var detail = $"The request body is {size}. The limits are {ApiLimits.MaxBodyBytes} bytes for the body, "
            + $"{Limits.MaxHttpValueBytes} bytes (1 MiB) for a value, and {Limits.MaxTextKeyBytes} bytes for a key.";
        return new ApiProblem(StatusCodes.Status413PayloadTooLarge, detail)
        {
            Errors = new Dictionary<string, string[]> { ["body"] = [detail] },
        };
    }
}
