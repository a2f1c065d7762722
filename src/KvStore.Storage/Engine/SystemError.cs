using System.Runtime.InteropServices;

namespace KvStore.Storage;

/// <summary>A kind of disk failure, with the codes and messages that this operating system has for it.</summary>
internal sealed class SystemError(int[] unixCodes, int[] windowsCodes)
{
    // The HResult of an IOException is the errno on Unix. On Windows, it is the error code with a prefix.
    private static readonly int HResultPrefix = OperatingSystem.IsWindows() ? unchecked((int)0x80070000) : 0;

    private readonly int[] _codes = OperatingSystem.IsWindows() ? windowsCodes : unixCodes;

    /// <summary>ENOSPC and EDQUOT; ERROR_HANDLE_DISK_FULL, ERROR_DISK_FULL and ERROR_DISK_QUOTA_EXCEEDED.</summary>
    public static SystemError DiskFull { get; } = new([28, OperatingSystem.IsMacOS() ? 69 : 122], [39, 112, 1295]);

    /// <summary>EIO; ERROR_CRC, ERROR_READ_FAULT, ERROR_IO_DEVICE and ERROR_FILE_CORRUPT.</summary>
    public static SystemError Unreadable { get; } = new([5], [23, 30, 1117, 1392]);

    public bool IsCauseOf(IOException e) => _codes.Any(code => e.HResult == (HResultPrefix | code));

    /// <summary>Returns whether a native library's error quotes the system's message for this failure.</summary>
    public bool IsQuotedIn(string error) =>
        _codes.Any(code => error.Contains(Marshal.GetPInvokeErrorMessage(code), StringComparison.Ordinal));
}
