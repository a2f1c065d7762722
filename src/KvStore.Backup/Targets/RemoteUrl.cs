using System.Text.RegularExpressions;

namespace KvStore.Backup;

/// <summary>Reads the URL of a <see cref="RemoteTarget"/>, which has the form <c>scheme://bucket/prefix</c>.</summary>
internal static partial class RemoteUrl
{
    /// <summary>Splits what follows the scheme. The caller validates the bucket, by the rules of its service.</summary>
    /// <returns>Null if the prefix is invalid. A valid one is empty, or ends with a slash.</returns>
    public static (string Bucket, string Prefix)? Split(string url, string scheme)
    {
        var parts = url[scheme.Length..].TrimEnd('/').Split('/', 2);
        var prefix = parts is [_, var path] ? $"{path}/" : "";
        return PrefixPattern().IsMatch(prefix) ? (parts[0], prefix) : null;
    }

    [GeneratedRegex(@"^([A-Za-z0-9_=-][A-Za-z0-9._=-]*/)*\z")]
    private static partial Regex PrefixPattern();
}
