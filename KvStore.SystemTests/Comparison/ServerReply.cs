namespace KvStore.SystemTests.Comparison;

/// <summary>A reply as it came over the wire: RESP2 or RESP3.</summary>
/// <param name="Kind">Its sign: <c>$</c> for a string.</param>
/// <param name="Text">With one character for each byte; null for a nil.</param>
/// <param name="Items">Of an array, a set or a map, whose keys and values take turns.</param>
internal sealed record ServerReply(char Kind, string? Text, IReadOnlyList<ServerReply> Items)
{
    /// <summary>Reads one.</summary>
    /// <exception cref="EndOfStreamException">The server has ended the connection.</exception>
    public static ServerReply Read(Stream input)
    {
        var kind = (char)ReadByte(input);
        var head = ReadLine(input);
        if (kind is not ('$' or '=' or '*' or '~' or '%' or '>'))
        {
            return new(kind, head, []);
        }

        var count = int.Parse(head, CultureInfo.InvariantCulture);
        if (count < 0)
        {
            return new(kind, null, []);
        }

        if (kind is not ('$' or '='))
        {
            return new(kind, "", [.. Enumerable.Range(0, kind == '%' ? 2 * count : count).Select(_ => Read(input))]);
        }

        var bytes = new byte[count + 2];
        input.ReadExactly(bytes);
        return new(kind, Encoding.Latin1.GetString(bytes, 0, count), []);
    }

    /// <summary>What stands behind a name, in a map or an array of names and values.</summary>
    public ServerReply? this[string name] => Items.Chunk(2).FirstOrDefault(pair => pair[0].Text == name)?[1];

    /// <summary>The reply in one line.</summary>
    public override string ToString() =>
        Items.Count > 0 ? $"{Kind}[{string.Join(' ', Items)}]"
        : Text is null ? $"{Kind}nil"
        : Kind == '$' ? $"\"{Visible(Text)}\""
        : $"{Kind}{Visible(Text)}";

    private static string Visible(string text) =>
        string.Concat(text.Select(sign => sign is >= ' ' and <= '~' ? $"{sign}" : $"\\x{(int)sign:x2}"));

    private static string ReadLine(Stream input)
    {
        var line = new StringBuilder();
        for (var next = ReadByte(input); next != '\n'; next = ReadByte(input))
        {
            line.Append((char)next);
        }

        return line.ToString().TrimEnd('\r');
    }

    private static int ReadByte(Stream input) =>
        input.ReadByte() is >= 0 and var next ? next : throw new EndOfStreamException();
}
