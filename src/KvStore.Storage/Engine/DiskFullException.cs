namespace KvStore.Storage;

/// <summary>A write failed for lack of disk space. The store accepts no more writes until it is reopened.</summary>
public sealed class DiskFullException(string message, Exception? inner = null) : StorageException(message, inner)
{
    /// <summary>Returns whether a file operation failed for lack of space.</summary>
    public static bool IsCauseOf(IOException e) => SystemError.DiskFull.IsCauseOf(e);
}
