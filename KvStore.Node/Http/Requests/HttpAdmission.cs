using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>Applies the limit on clients to HTTP requests whose credentials have been accepted.</summary>
internal static class HttpAdmission
{
    /// <summary>Counts the request's connection as a client's, and tells a proxy that it may do the same.</summary>
    /// <param name="isOperator">Whether it may use the room that is reserved for the operator.</param>
    /// <returns>False if the node has no room for another client.</returns>
    public static bool TryAdmit(HttpContext context, bool isOperator)
    {
        if (!context.GetTicket().TryAdmit(isOperator))
        {
            return false;
        }

        if (context.Request.Headers.ContainsKey(ApiHeaders.Proxy) && !context.Response.HasStarted)
        {
            context.Response.Headers[ApiHeaders.Authenticated] = "true";
        }

        return true;
    }

    /// <summary>Creates the 503 for a client for which there is no room.</summary>
    public static ApiException CreateRefusal(HttpContext context) =>
        new(ApiProblem.WriteRejected(context.GetTicket().RefusalMessage));
}
