using KvStore.Node.Listeners;
using KvStore.Node.Replication;

namespace KvStore.Node.Http;

/// <summary>Any node may lead, so each request finds out whether this one does.</summary>
internal static class LeaderRouting
{
    private const string NobodyLeads =
        "Nobody leads the cluster now: try again in a moment, and see GET /replication if it lasts.";

    private static readonly string[] OfTheLeader = ["/config", "/writes", "/replication/writes"];

    private static readonly ApiProblem MethodNotAllowed =
        new(StatusCodes.Status405MethodNotAllowed, "Method Not Allowed");

    /// <summary>What an unknown path says.</summary>
    public static ApiProblem NotFound { get; } = new(StatusCodes.Status404NotFound, "Not Found");

    /// <summary>The endpoint is there on the leader alone.</summary>
    public static RouteHandlerBuilder RequireLeader(this RouteHandlerBuilder endpoint) =>
        endpoint.AddEndpointFilter((context, next) =>
        {
            var loop = context.HttpContext.RequestServices.GetRequiredService<ReplicationLoop>();
            return loop.Status switch
            {
                { IsLeader: true } => next(context),
                { LeaderId: { } leader } => new(NotFound with { Leader = loop.FindPeer(leader)?.Url }),
                _ => new(ApiProblem.Unavailable(NobodyLeads)),
            };
        });

    /// <summary>
    /// What a path says that has not this method. Routing does not know what is there on the leader alone.
    /// </summary>
    public static ApiProblem WrongMethod(HttpContext context)
    {
        var isLeader = context.RequestServices.GetRequiredService<ReplicationLoop>().Status.IsLeader;
        return isLeader ? MethodNotAllowed
            : OfTheLeader.Any(path => context.Request.Path.StartsWithSegments(path)) ? NotFound
            : MethodNotAllowed with { Allow = AllowedHere(context) };
    }

    /// <summary>What a write is told that came to a node which does not lead.</summary>
    /// <param name="leaderId">Who leads; null while nobody does.</param>
    public static ApiProblem RejectWrite(HttpContext context, ReplicationLoop loop, string? leaderId)
    {
        context.RequestServices.GetRequiredService<ClientConnections>().OnWriteRedirected(context);
        return leaderId is null
            ? WriteEndpoints.Refused(NobodyLeads)
            : MethodNotAllowed with { Allow = AllowedHere(context), Leader = loop.FindPeer(leaderId)?.Url };
    }

    /// <summary>
    /// What a *latest* read is told here. Unlike a write, which must not be sent twice by accident, every client
    /// follows it to the leader by itself; a node that fetched the answer for it would hide from it who leads, and the
    /// way there.
    /// </summary>
    public static ApiProblem RedirectToLeader(HttpContext context, ReplicationLoop loop)
    {
        _ = RequestRewriting.TryFindKey(context, out var key);
        return loop.FindPeer(loop.Status.LeaderId)?.Url is not { } leader ? ApiProblem.Unavailable(NobodyLeads)
            : new ApiProblem(
                StatusCodes.Status307TemporaryRedirect, $"The leader knows the latest value: ask {leader}.")
            {
                Leader = leader,
                Location = $"{leader}/keys/{key}{context.Request.QueryString}",
            };
    }

    // Where writes go on the leader. Null for what routing knows.
    private static string? AllowedHere(HttpContext context) =>
        context.Request.Path.StartsWithSegments("/keys") ? HttpMethods.Get
        : context.Request.Path.StartsWithSegments("/batch") ? ""
        : null;
}
