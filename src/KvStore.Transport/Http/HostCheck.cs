using KvStore.Client;
using Microsoft.AspNetCore.Connections.Features;

namespace KvStore.Transport;

/// <summary>
/// Tells whether a request may have been sent by a foreign web page. That matters only if the request needs no
/// password, which a proxy cannot know. A proxy therefore checks the request, and the node acts on the result.
/// </summary>
public static class HostCheck
{
    /// <summary>The response to a request that needs no password and fails the check.</summary>
    public static ApiProblem Refusal { get; } = new(
        StatusCodes.Status421MisdirectedRequest,
        "Without a password, requests for an unknown host name or from another origin are refused. Add the name to "
        + "ALLOWED_HOSTS on the node or proxy that you connect to, use its IP address, or set a password.");

    /// <summary>Returns the value of <see cref="HostCheckHeader.Name"/> with which to relay a request.</summary>
    public static string CreateHeader(HttpContext context, AllowedHosts hosts) =>
        IsPassed(context, hosts) ? HostCheckHeader.Passed : "failed";

    /// <summary>Returns whether a request has passed its sender's check or, without one, this server's.</summary>
    public static bool IsPassed(HttpContext context, AllowedHosts hosts) =>
        context.Request.Headers.TryGetValue(HostCheckHeader.Name, out var result)
            ? result == HostCheckHeader.Passed
            : Check(context, hosts);

    // With TLS, the browser has compared the name with the certificate. The request's scheme does not prove TLS,
    // because forwarded headers can change it.
    private static bool Check(HttpContext context, AllowedHosts hosts)
    {
        var request = context.Request;
        var host = new HostString(request.Headers.Host.ToString()).Host; // Request.Host would decode Punycode.
        return (hosts.Contains(host) || context.Features.Get<ITlsHandshakeFeature>() is not null)
            && (request.Headers.Origin.Count == 0 || AllowsOrigin(request.Headers, hosts));
    }

    private static bool AllowsOrigin(IHeaderDictionary headers, AllowedHosts hosts) =>
        hosts.AllowsOrigin(name => headers[name]);
}
