namespace KvStore.Storage;

/// <summary>Turns RocksDB's errors, which its C API reports only as text, into exceptions.</summary>
internal static class RocksDbErrors
{
    /// <summary>Throws if a native call other than a read has reported an error, and frees the message.</summary>
    public static void ThrowIfFailed(nint error)
    {
        if (RocksDbNative.ConsumeString(error) is { } message)
        {
            throw FromWrite(message);
        }
    }

    /// <summary>Creates the exception for a failed write, which leaves the state of the disk unknown.</summary>
    public static StorageException FromWrite(string error)
    {
        // RocksDB has its own words for a full disk and a missing file, which are the same on every system.
        if (Contains(error, "No space left on device") || SystemError.DiskFull.IsQuotedIn(error))
        {
            return new DiskFullException(error);
        }

        // A write also reports the corruption, or the unreadable sector, that a compaction in the background has met.
        // RocksDB opens a blob file only when it reads it, so a compaction can also be the first to miss one.
        // It names each operation in one way on Unix, and in another on Windows.
        var isOpening = Contains(error, ".blob")
            && (Contains(error, "While open a file for random read") || Contains(error, "NewRandomAccessFile failed"));
        var isReading = Contains(error, "While pread") || Contains(error, "ReadFile failed");
        var isUnreadable = ((isOpening || isReading) && SystemError.Unreadable.IsQuotedIn(error))
            || (isOpening && Contains(error, "No such file or directory"));
        return isUnreadable || Contains(error, "Corruption:")
            ? new CorruptionException(error)
            : new StorageException($"The database failed: {error}.");
    }

    /// <summary>Creates the exception for a failed read. Data that the disk cannot return is corrupt.</summary>
    public static StorageException FromRead(string error) =>
        SystemError.Unreadable.IsQuotedIn(error) || Contains(error, "No such file or directory")
            ? new CorruptionException(error)
            : FromWrite(error);

    /// <summary>Creates the exception for a database that cannot be opened.</summary>
    public static StorageException FromOpen(string error, string directory)
    {
        var exception = FromRead(error);
        if (exception is CorruptionException or DiskFullException)
        {
            return exception;
        }

        // The lock file can also fail to open, as for lack of permission.
        return Contains(error, "/LOCK") && !Contains(error, "open a file for lock")
            ? new DatabaseLockedException(
                $"The database in '{directory}' is open in another process. Stop that process first ({error}).")
            : new StorageException($"The database in '{directory}' cannot be opened: {error}.");
    }

    private static bool Contains(string error, string text) => error.Contains(text, StringComparison.Ordinal);
}
