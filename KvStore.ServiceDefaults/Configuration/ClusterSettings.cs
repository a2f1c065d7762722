namespace KvStore.ServiceDefaults.Configuration;

/// <summary>One of the nodes in <c>NODES</c>.</summary>
/// <param name="Id">Its name.</param>
/// <param name="Address">Where the others reach it; the host may be a name that service discovery knows.</param>
public sealed record NodeAddress(string Id, Uri Address);

/// <summary>What every service is told of the cluster.</summary>
public static class ClusterSettings
{
    /// <summary>Reads <c>NODES</c>.</summary>
    /// <returns>All nodes in their order; none when that is wrong.</returns>
    public static IReadOnlyList<NodeAddress> GetNodes(this SettingsReader variables)
    {
        var parts = (variables.GetString("NODES") ?? "")
            .Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
        var nodes = parts
            .Select(ReadNode)
            .OfType<NodeAddress>()
            .DistinctBy(node => node.Id)
            .DistinctBy(node => node.Address)
            .ToList();
        if (nodes.Count is >= 2 and <= 9 && nodes.Count == parts.Length)
        {
            return nodes;
        }

        variables.AddError("NODES", "2 to 9 nodes, each once, such as leader=http://leader,follower1=http://follower1 "
            + "(a name that service discovery resolves, or a URL)");
        return [];
    }

    /// <summary>Reads <c>CLUSTER_SECRET</c>, or the file that <c>CLUSTER_SECRET_FILE</c> names.</summary>
    /// <returns>Null when neither is set.</returns>
    public static string? GetClusterSecret(this SettingsReader variables)
    {
        var secret = variables.GetString("CLUSTER_SECRET");
        if (secret is null && variables.GetString("CLUSTER_SECRET_FILE") is { } path)
        {
            try
            {
                secret = ClusterSecretFile.ReadOrCreate(path);
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException or InvalidDataException)
            {
                variables.AddError(
                    "CLUSTER_SECRET_FILE", $"a file that can be read, or made where there is none. {e.Message}");
            }
        }

        if (secret?.All(c => c is >= ' ' and <= '~') == false)
        {
            variables.AddError(
                "CLUSTER_SECRET", "letters, digits and signs of ASCII, since it travels in a header", isSecret: true);
        }

        return secret;
    }

    private static NodeAddress? ReadNode(string part) =>
        part.Split('=', 2, StringSplitOptions.TrimEntries) is [{ Length: > 0 } id, var url]
        // It travels in headers and stands in paths.
        && id.All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_' or '.')
        && Uri.TryCreate(url, UriKind.Absolute, out var address) && address.Scheme is "http" or "https"
            ? new NodeAddress(id, address)
            : null;
}
