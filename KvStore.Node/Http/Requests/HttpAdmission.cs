using KvStore.Node.Redis;
using KvStore.Transport;

namespace KvStore.Node.Http;

/// <summary>Applies the limit on clients to HTTP requests whose credentials have been accepted.</summary>
internal static class HttpAdmission
{
    /// <summary>Counts the request's connection as a client's, and tells a proxy that it may do the same.</summary>
    /// <param name="isAdministration">Whether the request is the operator's even without the cluster secret.</param>
    /// <exception cref="ApiException">503: the node has no room for another client.</exception>
    public static void Admit(HttpContext context, bool isAdministration = false)
    {
        var ticket = context.GetTicket();
        if (!ticket.IsAdmitted && !ticket.TryAdmit(isAdministration || ClusterSecret.IsPresented(context)))
        {
            // Without a password, this refusal is the only sign that a token is not the secret.
            var services = context.RequestServices;
            if (services.GetRequiredService<UserStore>().Current.Find(User.DefaultName) is { IsPasswordless: true }
                && context.Request.Headers.Authorization.Count > 0)
            {
                ticket.OnLoginFailed();
            }

            throw new ApiException(ApiProblem.WriteRejected(services.GetRequiredService<Admission>().LimitMessage));
        }

        if (context.Request.Headers.ContainsKey(ApiHeaders.Proxy) && !context.Response.HasStarted)
        {
            context.Response.Headers[ApiHeaders.Authenticated] = "true";
        }
    }
}
