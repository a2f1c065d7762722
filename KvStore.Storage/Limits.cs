using System.Text.Unicode;

namespace KvStore.Storage;

/// <summary>What may be written, whichever way it comes.</summary>
internal static class Limits
{
    public const int MaxKeyBytes = 1024;

    public const int MaxValueBytes = 1 << 20;

    /// <summary>Whether a key can have this name.</summary>
    public static bool IsValidKey(ReadOnlySpan<byte> name) =>
        name.Length is > 0 and <= MaxKeyBytes && !name.Contains((byte)0) && Utf8.IsValid(name);
}
