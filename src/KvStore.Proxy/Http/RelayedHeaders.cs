using System.Collections.Frozen;
using System.Net.Http.Headers;
using KvStore.Client;
using KvStore.Transport;
using Microsoft.Net.Http.Headers;

namespace KvStore.Proxy;

/// <summary>Copies HTTP headers between a client and a node. The proxy lends the client no credentials.</summary>
internal static class RelayedHeaders
{
    private const string ForwardedFor = "X-Forwarded-For";

    // These describe one connection (RFC 9110, section 7.6.1). Without Upgrade, no client can open the nodes'
    // replication stream over a connection on which the proxy has presented its certificate.
    private static readonly FrozenSet<string> HopByHop = FrozenSet.Create(
        StringComparer.OrdinalIgnoreCase,
        ApiHeaders.Attempt,
        ApiHeaders.AttemptOutcome,
        ApiHeaders.Authenticated,
        ApiHeaders.GuessFailed,
        ApiHeaders.Proxy,
        ApiHeaders.RemoteClient,
        HeaderNames.Connection,
        HeaderNames.KeepAlive,
        HeaderNames.ProxyAuthorization,
        HeaderNames.ProxyConnection,
        HeaderNames.TE,
        HeaderNames.Trailer,
        HeaderNames.TransferEncoding,
        HeaderNames.Upgrade);

    // The proxy has already received the whole body, and knows who sent it.
    private static readonly FrozenSet<string> SetByProxy = FrozenSet.Create(
        StringComparer.OrdinalIgnoreCase,
        HeaderNames.ContentLength,
        HeaderNames.Expect,
        ForwardedFor,
        HostCheckHeader.Name);

    public static void CopyRequest(HttpContext context, HttpRequestMessage message)
    {
        foreach (var (name, values) in context.Request.Headers)
        {
            if (!HopByHop.Contains(name)
                && !SetByProxy.Contains(name)
                && !message.Headers.TryAddWithoutValidation(name, (IEnumerable<string?>)values))
            {
                message.Content?.Headers.TryAddWithoutValidation(name, (IEnumerable<string?>)values);
            }
        }

        message.Headers.TryAddWithoutValidation(ForwardedFor, context.Connection.RemoteIpAddress?.ToString());
        var hosts = context.RequestServices.GetRequiredService<ProxyOptions>().AllowedHosts;
        message.Headers.TryAddWithoutValidation(HostCheckHeader.Name, HostCheck.CreateHeader(context, hosts));
        if (!ProtectedMode.IsLocal(context))
        {
            message.Headers.TryAddWithoutValidation(ApiHeaders.RemoteClient, "true");
        }

        // HttpClient would expect the client's Host in the node's certificate.
        if (message.RequestUri!.Scheme == Uri.UriSchemeHttps)
        {
            message.Headers.Remove(HeaderNames.Host);
        }

        // If the proxy exports no span for this request, the client's trace context passes through unchanged.
        if (Activity.Current is { Recorded: true, IsAllDataRequested: true } span && span.Source.HasListeners())
        {
            message.Headers.Remove(HeaderNames.TraceParent);
            message.Headers.TryAddWithoutValidation(HeaderNames.TraceParent, span.Id);
        }
    }

    public static void CopyResponse(HttpResponseMessage response, IHeaderDictionary target)
    {
        Copy(response.Headers.NonValidated);
        Copy(response.Content.Headers.NonValidated);

        void Copy(HttpHeadersNonValidated headers)
        {
            foreach (var (name, values) in headers)
            {
                if (!HopByHop.Contains(name))
                {
                    target[name] = values.ToString();
                }
            }
        }
    }
}
