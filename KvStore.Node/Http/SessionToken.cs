using KvStore.Node.Replication;

namespace KvStore.Node.Http;

/// <summary>
/// What a client has seen: the token of its newest answer, sent as <c>after</c>; see <see cref="LogPosition"/>.
/// </summary>
internal static class SessionToken
{
    /// <summary>The header that has the token of an answer, as the field <c>token</c> does.</summary>
    public const string HeaderName = "KvStore-Token";

    /// <summary>Reads <c>after</c> out of the query, or else the header.</summary>
    /// <param name="isInQuery">False where <c>after</c> is something else.</param>
    /// <returns>What the session has seen; null without one.</returns>
    public static LogPosition? Read(HttpContext context, bool isInQuery = true)
    {
        var request = context.Request;
        var token = (isInQuery && request.QueryString.HasValue ? (string?)request.Query["after"] : null)
            ?? request.Headers[HeaderName];
        return token is null ? null : LogPosition.Parse(token) ?? throw new ApiException(ApiProblem.Unprocessable(
            $"The session's token is '{ApiProblem.Truncate(token)}': give that of an earlier answer, such as 3-17."));
    }

    /// <summary>What a client is told when another write stands in the place of what its session has seen.</summary>
    public static ApiProblem Lost(LogPosition after) => new(
        StatusCodes.Status410Gone,
        $"What this session has seen up to {after} was lost in a failover. Begin a new session: send no token.");

    /// <summary>Ends a read that cannot be answered.</summary>
    public static void ThrowIfReadFailed(
        ReadOutcome outcome, LogPosition after, HttpContext context, ReplicationLoop loop)
    {
        if (outcome != ReadOutcome.Ready)
        {
            throw new ApiException(outcome switch
            {
                ReadOutcome.SessionLost => Lost(after),
                ReadOutcome.NotLeader => LeaderRouting.RedirectToLeader(context, loop),
                _ when context.Request.Query["latest"] == "true" =>
                    ApiProblem.Unavailable(
                        "Too few followers have said that this node still leads: try again in a moment."),
                _ => ApiProblem.Unavailable(
                    $"This node does not show yet what the session has seen up to {after}: try again in a moment, or ask another node."),
            });
        }
    }
}
