using System.Net;
using KvStore.Client;

namespace KvStore.Transport;

/// <summary>
/// The host names and origins from which a server accepts a browser's requests. A web page can point a name of its own
/// at a private address (DNS rebinding), so a name is allowed only if it is configured or not in the public DNS.
/// </summary>
/// <param name="listed">The allowed hosts and origins: names, <c>*.domain</c> or <c>*</c>.</param>
/// <param name="ownHosts">Further names that are allowed as hosts, but not as origins.</param>
public sealed class AllowedHosts(string[] listed, IEnumerable<string> ownHosts)
{
    private const string Setting = "ALLOWED_HOSTS";

    private static readonly string[] PrivateDomains = ["*.localhost", "*.local", "*.internal", "*.svc"];

    private readonly string[] _patterns = [.. listed, .. PrivateDomains, .. ownHosts];

    /// <summary>The hosts that need no configuration.</summary>
    public static AllowedHosts Default { get; } = new([], []);

    /// <summary>Reads <c>ALLOWED_HOSTS</c>: names, <c>*.domain</c> or <c>*</c>, separated by commas.</summary>
    /// <param name="settings">The settings. An invalid value records an error.</param>
    /// <param name="ownUrls">The cluster's addresses in other settings, whose hosts are allowed too.</param>
    public static AllowedHosts Read(SettingsReader settings, params IEnumerable<Uri?> ownUrls)
    {
        var names = (settings.GetString(Setting) ?? "")
            .Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
        if (!names.All(IsValidPattern))
        {
            settings.AddError(Setting, "host names without ports, separated by commas: db.example.com,*.example.org");
        }

        return new AllowedHosts(names, ownUrls.OfType<Uri>().Select(url => url.IdnHost).Append(Dns.GetHostName()));
    }

    /// <summary>Returns whether the host of a request, without its port, is allowed.</summary>
    public bool Contains(string host)
    {
        // Names without a dot include localhost, service names, and IPv6 addresses.
        var name = host.TrimEnd('.');
        return !name.Contains('.') || IPAddress.TryParse(name, out _) || IsMatch(_patterns, name);
    }

    /// <summary>Returns whether a request comes from no web page, the server's own, or one on a listed host.</summary>
    /// <param name="getHeader">Returns a header of the request, or null.</param>
    public bool AllowsOrigin(Func<string, string?> getHeader)
    {
        if (getHeader("Origin") is not { } origin)
        {
            return true;
        }

        if (!Uri.TryCreate(origin, UriKind.Absolute, out var url))
        {
            return false;
        }

        // A page cannot add a header to a request for another origin, so the forwarded host is a reverse proxy's.
        return IsOrigin(getHeader("Host")) || IsOrigin(getHeader("X-Forwarded-Host")) || IsMatch(listed, url.IdnHost);

        bool IsOrigin(string? host) =>
            Uri.TryCreate($"{url.Scheme}://{host}", UriKind.Absolute, out var own) && own.Authority == url.Authority;
    }

    private static bool IsValidPattern(string pattern) =>
        pattern == "*" || Uri.CheckHostName(pattern is ['*', '.', .. var domain] ? domain : pattern) != default;

    private static bool IsMatch(string[] patterns, string name) => patterns.Any(pattern => pattern.StartsWith('*')
        ? name.AsSpan().EndsWith(pattern.AsSpan(1), StringComparison.OrdinalIgnoreCase)
        : name.Equals(pattern, StringComparison.OrdinalIgnoreCase));
}
