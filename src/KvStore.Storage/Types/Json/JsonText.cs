using System.Text.Json;

namespace KvStore.Storage;

/// <summary>
/// A valid JSON value in its <i>canonical</i> form, which is the one that Redis replies with: without white space,
/// with only the escapes that JSON requires, with each name once in an object, and with <see cref="JsonNumber"/>s.
/// </summary>
/// <remarks>
/// Documents are stored in this form. So reading one is a copy, equal names have equal bytes, and finding the end of a
/// value needs no validation. A <i>slot</i> is an array's item, or an object's member with its name.
/// </remarks>
/// <param name="Depth">The nesting of arrays and objects; 0 for a scalar.</param>
public readonly record struct JsonText(ReadOnlyMemory<byte> Bytes, int Depth = 0)
{
    /// <summary>The limit on the nesting of a document, as in Redis.</summary>
    public const int MaxDepth = 127;

    private static readonly SearchValues<byte> Structure = SearchValues.Create("\"[]{}"u8);
    private static readonly SearchValues<byte> Escaped =
        SearchValues.Create([.. Enumerable.Range(0, ' ').Select(code => (byte)code), .. "\"\\"u8]);

    /// <summary>Validates a client's JSON, and converts it.</summary>
    /// <exception cref="JsonException">The input is invalid. The message says where and why.</exception>
    public static JsonText Parse(ReadOnlySpan<byte> input, FloatPrecision precision = FloatPrecision.None) =>
        new JsonCanonicalizer(input, precision).Run();

    /// <summary>Returns the JSON string for UTF-8 text.</summary>
    public static ReadOnlyMemory<byte> Quote(ReadOnlySpan<byte> text)
    {
        var output = new ArrayBufferWriter<byte>(text.Length + 2);
        WriteQuoted(text, output);
        return output.WrittenMemory;
    }

    /// <summary>Returns the UTF-8 text of a JSON string.</summary>
    public static ReadOnlyMemory<byte> Unquote(ReadOnlyMemory<byte> quoted)
    {
        if (!quoted.Span.Contains((byte)'\\'))
        {
            return quoted[1..^1];
        }

        var reader = new Utf8JsonReader(quoted.Span);
        reader.Read();
        var text = new byte[quoted.Length];
        return text.AsMemory(0, reader.CopyString(text));
    }

    /// <summary>Writes the JSON string for UTF-8 text.</summary>
    /// <remarks>No encoder of System.Text.Json leaves emoji and all other scripts as they are.</remarks>
    public static void WriteQuoted(ReadOnlySpan<byte> text, IBufferWriter<byte> output)
    {
        output.Write("\""u8);
        while (text.IndexOfAny(Escaped) is >= 0 and var index)
        {
            output.Write(text[..index]);
            output.Write("\"\\\b\f\n\r\t"u8.IndexOf(text[index]) is >= 0 and var letter
                ? [(byte)'\\', "\"\\bfnrt"u8[letter]]
                : Encoding.ASCII.GetBytes($@"\u{text[index]:x4}"));
            text = text[(index + 1)..];
        }

        output.Write(text);
        output.Write("\""u8);
    }

    /// <summary>Returns the length of the JSON string with which canonical text starts.</summary>
    public static int MeasureString(ReadOnlySpan<byte> text)
    {
        for (var length = 1; ; length += 2)
        {
            length += text[length..].IndexOfAny("\"\\"u8);
            if (text[length] == '"')
            {
                return length + 1;
            }
        }
    }

    /// <summary>Measures the first of some slots, which commas separate.</summary>
    /// <returns>Where its value starts, which is 0 if it has no name, and where it ends.</returns>
    internal static (int ValueStart, int End) MeasureSlot(ReadOnlySpan<byte> slots)
    {
        var end = MeasureValue(slots);
        var hasName = end < slots.Length && slots[end] == ':';
        return hasName ? (end + 1, end + 1 + MeasureValue(slots[(end + 1)..])) : (0, end);
    }

    private static int MeasureValue(ReadOnlySpan<byte> text)
    {
        if (text[0] is not ((byte)'"' or (byte)'[' or (byte)'{'))
        {
            return text.IndexOf((byte)',') is >= 0 and var comma ? comma : text.Length;
        }

        var length = 0;
        var depth = 0;
        do
        {
            length += text[length..].IndexOfAny(Structure);
            if (text[length] == '"')
            {
                length += MeasureString(text[length..]);
            }
            else
            {
                depth += text[length++] is (byte)'[' or (byte)'{' ? 1 : -1;
            }
        }
        while (depth > 0);
        return length;
    }
}
