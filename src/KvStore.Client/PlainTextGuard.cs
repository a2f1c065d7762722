using System.Net;

namespace KvStore.Client;

/// <summary>Keeps the credentials of a cluster that uses TLS away from http URLs. This class is thread-safe.</summary>
/// <remarks>
/// A cluster uses TLS if its nodes reach each other at https URLs. A certificate does not tell, because it may serve
/// only the Redis listener.
/// </remarks>
/// <param name="nodeUrls">The addresses of the cluster's nodes in this program's settings.</param>
public sealed class PlainTextGuard(params IEnumerable<Uri> nodeUrls)
{
    private volatile bool _usesTls = nodeUrls.Any(IsHttps);

    /// <summary>Checks an address before credentials are sent to it.</summary>
    /// <exception cref="NodeException">The cluster uses TLS, and the URL does not. This is not transient.</exception>
    public void ThrowIfUnprotected(Uri url)
    {
        if (_usesTls && !IsHttps(url))
        {
            var message = $"No credentials are sent to {url.GetLeftPart(UriPartial.Authority)}, because the cluster "
                + "uses TLS. Enable TLS there, and use its https URL.";
            throw new NodeException(message) { StatusCode = HttpStatusCode.UpgradeRequired };
        }
    }

    /// <summary>Notes the members that a node reports. That can only make the guard stricter.</summary>
    internal void Observe(IEnumerable<MemberInfo> members)
    {
        if (members.Any(member => IsHttps(NodeAddress.ParseUrl(member.Url))))
        {
            _usesTls = true;
        }
    }

    private static bool IsHttps(Uri? url) => url?.Scheme == Uri.UriSchemeHttps;
}
