using System.Net.Http.Headers;

namespace KvStore.Client;

/// <summary>Reads the settings that describe the cluster to every service: its nodes and its secret.</summary>
public static class SettingsReaderExtensions
{
    /// <summary>Reads <c>NODES</c>, a comma-separated list of <c>id=url</c> entries.</summary>
    /// <returns>The nodes in the configured order, or an empty list if the setting is invalid.</returns>
    public static IReadOnlyList<NodeAddress> GetNodes(this SettingsReader settings)
    {
        if (NodeAddress.ParseList(settings.GetString("NODES") ?? "") is { } nodes)
        {
            return nodes;
        }

        settings.AddError(
            "NODES",
            $"a list of 1 to {NodeAddress.MaxCount} distinct nodes, such as leader=http://leader,"
            + "follower1=http://follower1 (each address is a URL or a service discovery name)");
        return [];
    }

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

    /// <summary>
    /// Reads <c>CLUSTER_SECRET</c> or, if that is unset, the file named by <c>CLUSTER_SECRET_FILE</c>, which is created
    /// if it does not exist.
    /// </summary>
    /// <returns>The secret, or null if neither setting is present.</returns>
    public static string? GetClusterSecret(this SettingsReader settings)
    {
        var secret = settings.GetString("CLUSTER_SECRET")
            ?? settings.GetSecretFromFile("CLUSTER_SECRET_FILE", "a file that can be read or created");
        if (secret is not null && secret.AsSpan().ContainsAnyExceptInRange(' ', '~'))
        {
            settings.AddError("CLUSTER_SECRET", "printable ASCII, because it is sent in an HTTP header");
        }

        return secret;
    }

    /// <summary>Reads the secret in the file that a setting names, which is created if it does not exist.</summary>
    /// <param name="settings">The settings. A file that cannot be used records an error.</param>
    /// <param name="name">The setting's name.</param>
    /// <param name="expected">A phrase that describes the valid values, for the error message.</param>
    /// <returns>Null if the setting is unset or invalid.</returns>
    public static string? GetSecretFromFile(this SettingsReader settings, string name, string expected)
    {
        try
        {
            return settings.GetString(name) is { } path ? ClusterSecretFile.ReadOrCreate(path) : null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or InvalidDataException)
        {
            settings.AddError(name, $"{expected}. {e.Message}");
            return null;
        }
    }

    /// <summary>
    /// Returns the credentials for administration requests: the cluster secret or, for a cluster without one,
    /// <c>REDIS_PASSWORD</c>. Returns null if neither is set.
    /// </summary>
    public static AuthenticationHeaderValue? GetAdminCredentials(this SettingsReader settings)
    {
        if (settings.GetClusterSecret() is { } secret)
        {
            return new AuthenticationHeaderValue("Bearer", secret);
        }

        return settings.GetString("REDIS_PASSWORD") is { } password
            ? new("Basic", Convert.ToBase64String(Encoding.UTF8.GetBytes($"default:{password}")))
            : null;
    }
}
