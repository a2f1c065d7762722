using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>Builds the JSON text of a reply, within the limits of the command.</summary>
internal sealed class JsonOutput(RedisJson document, int expectedBytes = 256)
{
    private static readonly SearchValues<byte> Punctuation = SearchValues.Create("\"[]{},:"u8);

    private readonly ArrayBufferWriter<byte> _buffer = new(expectedBytes);

    public ReadOnlyMemory<byte> Text => _buffer.WrittenMemory;

    /// <summary>Returns the array of a path's matches, or a legacy path's first; null if that has none.</summary>
    public static ReadOnlyMemory<byte>? Read(RedisJson document, JsonPath path, bool isLegacy)
    {
        var matches = path.IsRoot ? null : path.Select(document);
        if (matches is [])
        {
            return isLegacy ? (ReadOnlyMemory<byte>?)null : "[]"u8.ToArray();
        }

        var first = matches?[0].ToText() ?? document.Read();
        if (isLegacy)
        {
            return first;
        }

        var output = new JsonOutput(document, first.Length + 2).Add("["u8).Add(first.Span);
        for (var i = 1; i < matches?.Count; i++)
        {
            output.Add(","u8).Add(matches[i].ToText().Span);
        }

        return output.Add("]"u8).Text;
    }

    /// <summary>Lays canonical text out as the options of <c>JSON.GET</c> ask.</summary>
    /// <param name="indent">Starts a line, once for each level.</param>
    /// <param name="newline">Ends a line. Each item and member has its own.</param>
    /// <param name="space">Follows the colon after a name.</param>
    public static ReadOnlyMemory<byte> Format(
        RedisJson document,
        ReadOnlySpan<byte> text,
        ReadOnlyMemory<byte> indent,
        ReadOnlyMemory<byte> newline,
        ReadOnlyMemory<byte> space)
    {
        var output = new JsonOutput(document);
        var depth = 0;
        while (text.IndexOfAny(Punctuation) is >= 0 and var start)
        {
            output.Add(text[..start]);
            text = text[start..];
            var token = text[..(text[0] == '"' ? JsonText.MeasureString(text) : IsEmpty(text) ? 2 : 1)];
            text = text[token.Length..];
            if (token is [(byte)']' or (byte)'}'])
            {
                StartLine(--depth);
            }

            output.Add(token).Add(token is [(byte)':'] ? space.Span : []);
            if (token is [(byte)'[' or (byte)'{' or (byte)','])
            {
                StartLine(token[0] == ',' ? depth : ++depth);
            }
        }

        return output.Add(text).Text;

        static bool IsEmpty(ReadOnlySpan<byte> text) => text.StartsWith("[]"u8) || text.StartsWith("{}"u8);

        void StartLine(int level)
        {
            output.Add(newline.Span);
            for (var i = 0; i < level && !indent.IsEmpty; i++)
            {
                output.Add(indent.Span);
            }
        }
    }

    public JsonOutput Add(ReadOnlySpan<byte> text)
    {
        document.Transaction.Budget.RequireDedicatedThreadIfLarge((long)_buffer.WrittenCount + text.Length);
        document.Charge(bytes: 8 + (text.Length / 4), memoryBytes: text.Length);
        _buffer.Write(text);
        return this;
    }
}
