namespace KvStore.Search;

/// <summary>Splits text into words, alike in documents and in queries.</summary>
/// <remarks>
/// A word consists of letters, digits, underscores, symbols beyond ASCII, and any character after a backslash. Unlike
/// in Redis, line breaks and the punctuation of all scripts separate words too, so that red finds <c>“red”</c>.
/// </remarks>
internal static class Words
{
    private const int ByteOrderMark = 0xFEFF;

    /// <summary>Returns whether text starts with a word.</summary>
    public static bool StartsWithWord(ReadOnlySpan<byte> text) => MeasureCharacter(text) > 0;

    /// <summary>Returns the length of the character that text starts with; negative if it separates words.</summary>
    public static int MeasureCharacter(ReadOnlySpan<byte> text)
    {
        switch (text)
        {
            case []:
                return 0;
            case [(byte)'\\', _, ..]:
                Rune.DecodeFromUtf8(text[1..], out _, out var escapedBytes);
                return 1 + escapedBytes;
            case [< 0x80 and var ascii, ..]:
                return char.IsAsciiLetterOrDigit((char)ascii) || ascii == '_' ? 1 : -1;
            default:
                Rune.DecodeFromUtf8(text, out var rune, out var length);
                var isSeparator = Rune.IsWhiteSpace(rune) || Rune.IsPunctuation(rune) || rune.Value == ByteOrderMark;
                return isSeparator ? -length : length;
        }
    }

    /// <summary>Returns the word that text starts with, in lower case and without its escapes.</summary>
    /// <param name="length">Its length as it is written.</param>
    public static ReadOnlyMemory<byte> Read(ReadOnlyMemory<byte> text, out int length)
    {
        var bytes = text.Span;
        length = 0;
        while (MeasureCharacter(bytes[length..]) is > 0 and var next)
        {
            length += next;
        }

        return ToLower(TextCursor.Unescape(text[..length]));
    }

    public static IEnumerable<ReadOnlyMemory<byte>> Split(ReadOnlyMemory<byte> text)
    {
        while (!text.IsEmpty)
        {
            var length = -MeasureCharacter(text.Span);
            if (length < 0)
            {
                yield return Read(text, out length);
            }

            text = text[length..];
        }
    }

    /// <summary>Converts text to lower case. Bytes that are not UTF-8 stay as they are.</summary>
    public static ReadOnlyMemory<byte> ToLower(ReadOnlyMemory<byte> text) =>
        Ascii.IsValid(text.Span) && !text.Span.ContainsAnyInRange((byte)'A', (byte)'Z')
            ? text
            : Convert(text.Span, Rune.ToLowerInvariant);

    /// <summary>Converts text to upper case. Bytes that are not UTF-8 stay as they are.</summary>
    public static ReadOnlyMemory<byte> ToUpper(ReadOnlyMemory<byte> text) => Convert(text.Span, Rune.ToUpperInvariant);

    private static ReadOnlyMemory<byte> Convert(ReadOnlySpan<byte> text, Func<Rune, Rune> convert)
    {
        const int MaxRuneBytes = 4;
        var output = new ArrayBufferWriter<byte>(text.Length + MaxRuneBytes);
        for (int length; !text.IsEmpty; text = text[length..])
        {
            if (Rune.DecodeFromUtf8(text, out var rune, out length) == OperationStatus.Done)
            {
                output.Advance(convert(rune).EncodeToUtf8(output.GetSpan(MaxRuneBytes)));
            }
            else
            {
                output.Write(text[..length]);
            }
        }

        return output.WrittenMemory;
    }
}
