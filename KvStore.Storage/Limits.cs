using System.Text.Unicode;

namespace KvStore.Storage;

/// <summary>The limits on keys and values, shared by the HTTP API and the Redis protocol.</summary>
internal static class Limits
{
    public const int MaxKeyBytes = 1024;

    public const int MaxValueBytes = 1 << 20;

    /// <summary>
    /// Returns whether a key is non-empty UTF-8 without U+0000 and within the size limit. The storage layout relies on
    /// this: internal rows start with bytes that no valid key starts with.
    /// </summary>
    public static bool IsValidKey(ReadOnlySpan<byte> key) =>
        key.Length is > 0 and <= MaxKeyBytes && !key.Contains((byte)0) && Utf8.IsValid(key);
}
