namespace KvStore.Storage;

/// <summary>A half-open range of keys in byte order. The default value contains every key.</summary>
/// <param name="Start">The inclusive lower bound.</param>
/// <param name="End">The exclusive upper bound, or null if there is none.</param>
public readonly record struct KeyRange(ReadOnlyMemory<byte> Start, byte[]? End = null)
{
    /// <summary>The range of all keys.</summary>
    public static KeyRange All => default;

    internal bool IsEmpty => !IsBefore(Start.Span, End);

    /// <summary>Returns the range of the keys that start with a prefix.</summary>
    public static KeyRange WithPrefix(ReadOnlyMemory<byte> prefix)
    {
        var end = prefix.Span.TrimEnd((byte)0xFF).ToArray();
        if (end.Length == 0)
        {
            return new KeyRange(prefix);
        }

        end[^1]++;
        return new KeyRange(prefix, end);
    }

    /// <summary>Returns the smallest key that is greater than the given one.</summary>
    public static byte[] Successor(ReadOnlySpan<byte> key) => [.. key, 0];

    /// <summary>Returns whether a key is below an exclusive upper bound, where null means no bound.</summary>
    internal static bool IsBefore(ReadOnlySpan<byte> key, byte[]? end) => end is null || key.SequenceCompareTo(end) < 0;

    /// <summary>Returns whether one upper bound is below another, where null means no bound.</summary>
    internal static bool EndsBefore(byte[]? end, byte[]? other) => end is not null && IsBefore(end, other);
}
