using System.Runtime.InteropServices;

namespace KvStore.Storage;

/// <summary>
/// Keeps data and backups, which hold every value and the password hashes, from the machine's other users. On Windows
/// files inherit the permissions of their folder, and these methods change none.
/// </summary>
public static partial class PrivateFiles
{
    private const UnixFileMode GroupAndOthers =
        UnixFileMode.GroupRead | UnixFileMode.GroupWrite | UnixFileMode.GroupExecute
        | UnixFileMode.OtherRead | UnixFileMode.OtherWrite | UnixFileMode.OtherExecute;

    /// <summary>Makes all files that this process creates private. RocksDB has no setting for its own.</summary>
    public static void RestrictProcess()
    {
        if (!OperatingSystem.IsWindows())
        {
            _ = SetUmask((int)GroupAndOthers);
        }
    }

    /// <summary>Takes all access to a file or directory from the group and from others, if that is possible.</summary>
    public static void Restrict(string path)
    {
        if (OperatingSystem.IsWindows())
        {
            return;
        }

        try
        {
            var mode = File.GetUnixFileMode(path);
            if ((mode & GroupAndOthers) != 0)
            {
                File.SetUnixFileMode(path, mode & ~GroupAndOthers);
            }
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            // The file is gone, belongs to another user, or is on a file system without permissions.
        }
    }

    /// <summary>Calls <see cref="Restrict"/> for a directory and its contents, if it exists.</summary>
    public static void RestrictTree(string directory)
    {
        if (!Directory.Exists(directory))
        {
            return;
        }

        Restrict(directory);
        var options = new EnumerationOptions
        {
            RecurseSubdirectories = true,
            AttributesToSkip = FileAttributes.ReparsePoint,
        };
        foreach (var path in Directory.EnumerateFileSystemEntries(directory, "*", options))
        {
            Restrict(path);
        }
    }

    [LibraryImport("libc", EntryPoint = "umask")]
    private static partial int SetUmask(int mask);
}
