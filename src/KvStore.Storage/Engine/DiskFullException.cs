namespace KvStore.Storage;

/// <summary>A write failed for lack of disk space. The store accepts no more writes until it is reopened.</summary>
public sealed class DiskFullException(string message, Exception? inner = null) : StorageException(message, inner)
{
    /// <summary>Returns whether a file operation failed for lack of space.</summary>
    /// <remarks>On Unix, the HResult is the errno: ENOSPC, or EDQUOT as Linux and macOS number it.</remarks>
    public static bool IsCauseOf(IOException e) =>
        e.HResult == 28 || e.HResult == (OperatingSystem.IsMacOS() ? 69 : 122);
}
