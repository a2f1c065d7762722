using System.Buffers;

namespace KvStore.Backup;

/// <summary>The names that mean the same on every file system and object storage service.</summary>
/// <remarks>
/// A name consists of segments that are separated by slashes. A segment has ASCII letters, digits, <c>-</c>, <c>_</c>
/// and <c>.</c>, and does not start with a dot. Callers must not use one name as another name's directory, or two names
/// that differ only in case.
/// </remarks>
internal static class ObjectName
{
    private static readonly SearchValues<char> Characters =
        SearchValues.Create("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_./");

    public static bool IsValid(string name) => name is [.., not '/'] && IsValidPrefix(name);

    /// <summary>Returns the name if it is valid.</summary>
    /// <exception cref="ArgumentException">The name is invalid.</exception>
    public static string Validate(string name) => IsValid(name)
        ? name
        : throw new ArgumentException($"'{name}' is not a valid name for a backup object.", nameof(name));

    /// <exception cref="ArgumentException">No valid name starts with the prefix.</exception>
    public static void ThrowIfInvalidPrefix(string prefix)
    {
        if (!IsValidPrefix(prefix))
        {
            throw new ArgumentException($"'{prefix}' is not a valid prefix for backup objects.", nameof(prefix));
        }
    }

    /// <summary>Turns a raw listing into the one that <see cref="IBackupTarget.ListAsync"/> guarantees.</summary>
    /// <remarks>It leaves out what others put there, such as folder markers and hidden files.</remarks>
    public static IReadOnlyList<BackupObject> Normalize(IEnumerable<BackupObject> listing, string prefix) =>
    [
        .. listing
            .Where(item => item.Name.StartsWith(prefix, StringComparison.Ordinal) && IsValid(item.Name))
            .DistinctBy(item => item.Name)
            .OrderBy(item => item.Name, StringComparer.Ordinal),
    ];

    private static bool IsValidPrefix(string prefix) =>
        prefix is not ['/' or '.', ..]
        && !prefix.AsSpan().ContainsAnyExcept(Characters)
        && !prefix.Contains("//", StringComparison.Ordinal)
        && !prefix.Contains("/.", StringComparison.Ordinal);
}
