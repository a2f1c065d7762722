namespace KvStore.Storage;

/// <summary>
/// Stored data cannot be read: it fails its checksum, a file is missing, or the disk reports a read error.
/// </summary>
public sealed class CorruptionException(string message, Exception? inner = null) : StorageException(message, inner)
{
    /// <summary>Returns whether a read of a file failed because the disk cannot return the data.</summary>
    internal static bool IsCauseOf(IOException e) => SystemError.Unreadable.IsCauseOf(e);
}
