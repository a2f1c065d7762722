using System.Buffers.Text;

namespace KvStore.Storage;

/// <summary>The text that Redis treats as a 64-bit integer.</summary>
internal static class IntegerText
{
    /// <summary>Parses an integer as strictly as Redis: no plus sign, whitespace, leading zeros or "-0".</summary>
    public static bool TryParse(ReadOnlySpan<byte> text, out long number)
    {
        number = 0;
        var hasCanonicalStart = text is [(byte)'0']
            or [>= (byte)'1' and <= (byte)'9', ..]
            or [(byte)'-', >= (byte)'1' and <= (byte)'9', ..];
        return hasCanonicalStart && Utf8Parser.TryParse(text, out number, out var consumed) && consumed == text.Length;
    }
}
