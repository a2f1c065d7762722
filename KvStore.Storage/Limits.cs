using System.Text.Unicode;

namespace KvStore.Storage;

/// <summary>What may be written, whichever way it comes.</summary>
internal static class Limits
{
    public const int KeyBytesMax = 1024;

    public const int ValueBytesMax = 1 << 20;

    /// <summary>Whether a key can have this name.</summary>
    public static bool IsKey(ReadOnlySpan<byte> name) =>
        name.Length is > 0 and <= KeyBytesMax && !name.Contains((byte)0) && Utf8.IsValid(name);
}
