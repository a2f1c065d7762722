using System.Net;
using KvStore.Resp;

namespace KvStore.Transport;

/// <summary>The part of a handshake that marks a client of the reader endpoint, which any node can serve.</summary>
/// <param name="Primary">The proxy's primary endpoint, which the client is told is its master.</param>
/// <param name="RedirectId">
/// The client beside which the proxy has placed this one, because it gets this one's invalidations; 0 for none.
/// </param>
/// <param name="IsRedirectKnown">False if that client is not among the proxy's readers.</param>
public sealed record RelayReader(IPEndPoint Primary, long RedirectId, bool IsRedirectKnown)
{
    /// <summary>Returns the ID in <c>CLIENT TRACKING ON REDIRECT id</c>; null for any other request.</summary>
    public static long? FindRedirectId(Arguments request)
    {
        var isTracking = request.Count > 4 && request.Is(0, "CLIENT"u8) && request.Is(1, "TRACKING"u8);
        for (var i = 3; isTracking && i < request.Count - 1; i += request.Is(i, "PREFIX"u8) ? 2 : 1)
        {
            if (request.Is(i, "REDIRECT"u8) && Arguments.TryParseInteger(request[i + 1].Span, out var id))
            {
                return id;
            }
        }

        return null;
    }
}
