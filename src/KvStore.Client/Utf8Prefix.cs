using System.Buffers;

namespace KvStore.Client;

/// <summary>Shortens bytes that may be text.</summary>
public static class Utf8Prefix
{
    /// <summary>Returns at most a number of bytes from the start, without splitting a character.</summary>
    public static ReadOnlySpan<byte> Take(ReadOnlySpan<byte> bytes, int maxBytes)
    {
        if (bytes.Length <= maxBytes)
        {
            return bytes;
        }

        var isSplit = Rune.DecodeLastFromUtf8(bytes[..maxBytes], out _, out var length) == OperationStatus.NeedMoreData;
        return bytes[..(maxBytes - (isSplit ? length : 0))];
    }
}
