using System.Net;
using KvStore.Client;

namespace KvStore.Node.Configuration;

/// <summary>Derives the address of a node that joins an existing cluster.</summary>
internal static class JoinSettings
{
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
