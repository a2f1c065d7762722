namespace KvStore.ServiceDefaults.Configuration;

/// <summary>One entry of the <c>NODES</c> setting.</summary>
/// <param name="Id">The node's ID.</param>
/// <param name="Address">The URL at which peers reach the node. Service discovery may resolve its host name.</param>
public sealed record NodeAddress(string Id, Uri Address)
{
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
}
