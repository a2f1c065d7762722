using KvStore.Node.Configuration;
using KvStore.Node.Replication;
using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>
/// Handles session tokens. A token is the newest <see cref="LogPosition"/> that a client has observed. A client that
/// sends its latest token with each request gets read-your-writes and monotonic reads on any node.
/// </summary>
/// <remarks>A shard ignores the tokens of the others; see <see cref="ShardPosition"/>.</remarks>
internal static class SessionToken
{
    /// <summary>Formats the token of a response.</summary>
    public static string Format(HttpContext context, LogPosition position) =>
        new ShardPosition(position, GetShard(context)).ToString();

    /// <summary>Reads the token from the <c>after</c> query parameter or, failing that, from the header.</summary>
    /// <param name="allowQuery">False for an endpoint whose <c>after</c> parameter has another meaning.</param>
    /// <returns>The session's log position; null if the request has no token.</returns>
    /// <exception cref="ApiException">422: the token is malformed.</exception>
    public static LogPosition? Read(HttpContext context, bool allowQuery = true)
    {
        if (Find(context.Request, allowQuery) is not { } token)
        {
            return null;
        }

        var ownShard = GetShard(context);
        var (position, shard) = ShardPosition.Parse(token, ownShard) ?? throw new ApiException(ApiProblem.Unprocessable(
            $"The session token '{ApiProblem.Truncate(token)}' is invalid. "
            + "Send the token of an earlier response, such as 3-17."));
        return shard == ownShard ? position : null;
    }

    /// <summary>Returns a request's token as it was sent, even if it is another shard's; null if it has none.</summary>
    public static string? Find(HttpRequest request, bool allowQuery = true) =>
        (allowQuery && request.QueryString.HasValue ? (string?)request.Query["after"] : null)
        ?? request.Headers[ApiHeaders.SessionToken];

    /// <summary>Builds the 410 response for a session whose log position was overwritten after a failover.</summary>
    public static ApiProblem SessionLost(LogPosition sessionPosition) => new(
        StatusCodes.Status410Gone,
        $"The write at {sessionPosition} that this session observed was lost in a failover or a restore. "
        + "Start a new session by sending no token.");

    /// <summary>Fails the request unless the read's outcome is <see cref="ReadOutcome.Ready"/>.</summary>
    /// <exception cref="ApiException">410, 307 or 503, depending on the outcome.</exception>
    public static void ThrowIfReadFailed(ReadOutcome outcome, LogPosition sessionPosition, HttpContext context)
    {
        if (outcome == ReadOutcome.Ready)
        {
            return;
        }

        var isLatest = RequestParameter.ParseBoolean("latest", context.Request.Query["latest"]);
        throw new ApiException(outcome switch
        {
            ReadOutcome.SessionLost => SessionLost(sessionPosition),
            ReadOutcome.NotLeader => LeaderRouting.RedirectToLeader(context),
            _ when isLatest || sessionPosition == default => ApiProblem.Unavailable(
                "Too few nodes confirmed that this node has the latest writes. Retry in a moment."),
            _ => ApiProblem.Unavailable(
                $"This node has not caught up with the session token {sessionPosition}. "
                + "Retry in a moment, or use another node."),
        });
    }

    /// <summary>Returns the name of the node's shard; null without shards.</summary>
    public static string? GetShard(HttpContext context) =>
        context.RequestServices.GetRequiredService<NodeOptions>().Sharding?.Name;
}
