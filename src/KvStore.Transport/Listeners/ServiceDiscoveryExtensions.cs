using Microsoft.Extensions.ServiceDiscovery;

namespace KvStore.Transport;

/// <summary>Resolves the addresses in <c>NODES</c>, which can be service discovery names.</summary>
public static class ServiceDiscoveryExtensions
{
    /// <summary>Returns the service's first endpoint, or <paramref name="configured"/> if it has none.</summary>
    public static async Task<Uri> ResolveAsync(
        this ServiceEndpointResolver resolver, Uri configured, CancellationToken cancellationToken)
    {
        var name = configured.GetLeftPart(UriPartial.Authority);
        var resolved = await resolver.GetEndpointsAsync(name, cancellationToken);
        if (resolved.Endpoints is not [var first, ..] || first.ToString() is not { } endpoint)
        {
            return configured;
        }

        var hasScheme = endpoint.Contains("://", StringComparison.Ordinal);
        return new Uri(hasScheme ? endpoint : $"{configured.Scheme}://{endpoint}");
    }
}
