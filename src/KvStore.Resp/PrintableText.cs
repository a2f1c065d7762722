namespace KvStore.Resp;

/// <summary>Makes arbitrary bytes safe to print on one line of a terminal.</summary>
public static class PrintableText
{
    private const int MaxKeyBytes = 200;

    /// <summary>Returns a key in quotes. A long key is cut short, and followed by its size.</summary>
    public static string QuoteKey(ReadOnlySpan<byte> key) => key.Length <= MaxKeyBytes
        ? $"'{Escape(key)}'"
        : $"'{Escape(key[..MaxKeyBytes])}...' ({key.Length} bytes)";

    /// <summary>Keeps visible UTF-8 text, doubles backslashes, and writes any other byte as <c>\xNN</c>.</summary>
    public static string Escape(ReadOnlySpan<byte> bytes)
    {
        var text = new StringBuilder();
        while (!bytes.IsEmpty)
        {
            var isValid = Rune.DecodeFromUtf8(bytes, out var rune, out var length) == OperationStatus.Done;
            if (isValid && IsVisible(rune))
            {
                text.Append(rune.Value == '\\' ? @"\\" : rune.ToString());
                bytes = bytes[length..];
            }
            else
            {
                // The other bytes of a sequence are invalid without its first, so they get here too.
                text.Append(CultureInfo.InvariantCulture, $@"\x{bytes[0]:x2}");
                bytes = bytes[1..];
            }
        }

        return text.ToString();
    }

    private static bool IsVisible(Rune rune) => Rune.GetUnicodeCategory(rune) is not (UnicodeCategory.Control
        or UnicodeCategory.Format or UnicodeCategory.LineSeparator or UnicodeCategory.ParagraphSeparator);
}
