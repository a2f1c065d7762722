namespace KvStore.Client;

/// <summary>One entry of the <c>NODES</c> setting.</summary>
/// <param name="Id">The node's ID.</param>
/// <param name="Address">The URL at which peers reach the node. Service discovery may resolve its host name.</param>
public sealed record NodeAddress(string Id, Uri Address)
{
    /// <summary>The maximum number of nodes in a cluster.</summary>
    public const int MaxCount = 9;

    /// <summary>The maximum length of a node ID, which is that of a DNS name.</summary>
    public const int MaxIdLength = 253;

    /// <summary>The rule of <see cref="IsValidId"/>, for error messages.</summary>
    public const string IdSyntax = "up to 253 letters, digits, '-', '_' or '.'";

    /// <summary>Returns whether a text can be a node ID, which appears unescaped in HTTP headers and URLs.</summary>
    public static bool IsValidId(string id) => id is { Length: > 0 and <= MaxIdLength } and not ("." or "..")
        && id.All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '_' or '.');

    /// <summary>Parses a node's address. Returns null unless the text is an absolute http or https URL.</summary>
    public static Uri? ParseUrl(string? text) =>
        Uri.TryCreate(text, UriKind.Absolute, out var url) && url.Scheme is "http" or "https" ? url : null;

    /// <summary>Parses a comma-separated list of <c>id=url</c> entries, such as <c>NODES</c>.</summary>
    /// <returns>Null unless there are 1 to <see cref="MaxCount"/> entries, with distinct IDs and URLs.</returns>
    public static IReadOnlyList<NodeAddress>? ParseList(string text)
    {
        var entries = text.Split(',', StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);
        var nodes = entries
            .Select(Parse)
            .OfType<NodeAddress>()
            .DistinctBy(node => node.Id)
            .DistinctBy(node => node.Address)
            .ToList();
        return nodes.Count is >= 1 and <= MaxCount && nodes.Count == entries.Length ? nodes : null;
    }

    private static NodeAddress? Parse(string entry) =>
        entry.Split('=', 2, StringSplitOptions.TrimEntries) is [var id, var url]
        && IsValidId(id)
        && ParseUrl(url) is { } address
            ? new NodeAddress(id, address)
            : null;
}
