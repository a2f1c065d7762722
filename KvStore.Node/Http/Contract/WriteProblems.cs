using KvStore.Node.Execution;
using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>
/// The error responses to writes. Their <c>outcome</c> tells the client whether the write may still take effect
/// (the Accurate Outcomes guarantee in docs/architecture.md).
/// </summary>
internal static class WriteProblems
{
    /// <summary>Creates the 503 for a refused write, or the 507 if it would exceed the quota.</summary>
    public static ApiProblem Rejected(WriteResult.Rejected result) => result.IsOutOfSpace
        ? ApiProblem.WriteRejected(result.Reason) with { Status = StatusCodes.Status507InsufficientStorage }
        : ApiProblem.WriteRejected(result.Reason);

    /// <summary>Creates a 422 for a write that was rejected and cannot succeed if it is retried unchanged.</summary>
    public static ApiProblem Unprocessable(string reason) =>
        ApiProblem.Unprocessable($"{reason} Nothing was written.") with { Outcome = ApiProblem.RejectedOutcome };

    /// <summary>Creates the 503 for a write that is in the log but was not acknowledged or committed in time.</summary>
    /// <param name="session">The latest position that the client's session has seen.</param>
    public static ApiProblem Unknown(WriteResult.Unknown result, LogPosition session)
    {
        var summary = result.ReplicatedTo < result.WriteQuorum
            ? "Write quorum not met."
            : "The write is not committed.";
        var detail = $"{summary} Got {result.ReplicatedTo}/{result.WriteQuorum} confirmations. {result.Reason} "
            + "The write may or may not take effect; "
            + $"GET /writes/{result.Index}?term={result.Term} reports its outcome.";
        return new ApiProblem(StatusCodes.Status503ServiceUnavailable, detail)
        {
            Outcome = ApiProblem.UnknownOutcome,
            ReplicatedTo = result.ReplicatedTo,
            WriteQuorum = result.WriteQuorum,
            Version = result.Index,
            Term = result.Term,
            Token = session.Max(new LogPosition(result.Term, result.Index)).ToString(),
        };
    }
}
