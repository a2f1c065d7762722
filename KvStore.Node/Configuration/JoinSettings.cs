using System.Net;
using KvStore.ServiceDefaults.Configuration;

namespace KvStore.Node.Configuration;

/// <summary>Reads the settings of a node that joins an existing cluster.</summary>
internal static class JoinSettings
{
    /// <summary>Reads <c>JOIN</c>, a comma-separated list of URLs.</summary>
    /// <returns>An empty list if the setting is unset or invalid.</returns>
    public static IReadOnlyList<Uri> GetJoinUrls(this SettingsReader settings)
    {
        if (settings.GetString("JOIN") is not { } text)
        {
            return [];
        }

        var entries = text.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
        var urls = entries.Select(NodeAddress.ParseUrl).OfType<Uri>().ToList();
        if (urls.Count > 0 && urls.Count == entries.Length)
        {
            return urls;
        }

        settings.AddError("JOIN", "the URL of a member, or several separated by commas, such as http://leader:8000");
        return [];
    }

    /// <summary>Derives the address at which peers reach this node from the address on which it listens.</summary>
    /// <param name="scheme">The scheme to prefer if the node listens on several addresses.</param>
    /// <param name="defaultPort">The port on which the node listens if no address is configured.</param>
    /// <returns>Null if the settings name no fixed port.</returns>
    public static Uri? DerivePeerUrl(this SettingsReader settings, string scheme, int defaultPort)
    {
        var listeners = Split(WebHostDefaults.ServerUrlsKey);
        if (listeners.Length == 0)
        {
            listeners =
            [
                .. Split(WebHostDefaults.HttpPortsKey).Select(port => $"http://*:{port}"),
                .. Split(WebHostDefaults.HttpsPortsKey).Select(port => $"https://*:{port}"),
            ];
        }

        var listener = listeners.FirstOrDefault(url => url.StartsWith($"{scheme}:", StringComparison.Ordinal))
            ?? listeners.FirstOrDefault()
            ?? $"http://localhost:{defaultPort}";
        foreach (var wildcard in (string[])["//*", "//+", "//0.0.0.0", "//[::]"])
        {
            listener = listener.Replace(wildcard, $"//{Dns.GetHostName()}", StringComparison.Ordinal);
        }

        return NodeAddress.ParseUrl(listener) is { Port: > 0 } url ? url : null;

        string[] Split(string name) => (settings.GetString(name) ?? "")
            .Split(';', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
    }
}
