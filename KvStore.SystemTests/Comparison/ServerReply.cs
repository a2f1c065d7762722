namespace KvStore.SystemTests.Comparison;

/// <summary>A parsed RESP2 or RESP3 reply. The parser is independent of the product's.</summary>
/// <param name="Kind">The type prefix, such as <c>$</c> for a bulk string.</param>
/// <param name="Text">The content, with one character per byte; null for a nil reply.</param>
/// <param name="Items">The elements of an array or set, or the alternating keys and values of a map.</param>
internal sealed record ServerReply(char Kind, string? Text, IReadOnlyList<ServerReply> Items)
{
    /// <summary>The keyspace events that the request caused.</summary>
    public string Events { get; init; } = "";

    /// <summary>Whether the request made a transaction abort that watched its arguments as keys.</summary>
    public bool AbortsWatch { get; init; }

    /// <summary>Reads one reply.</summary>
    /// <exception cref="EndOfStreamException">The server closed the connection.</exception>
    public static ServerReply Read(Stream input)
    {
        var kind = (char)ReadByte(input);
        var header = ReadLine(input);
        if (kind is not ('$' or '=' or '*' or '~' or '%' or '>'))
        {
            return new(kind, header, []);
        }

        var count = int.Parse(header, CultureInfo.InvariantCulture);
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

    /// <summary>Looks up a name in a map, or in an array of alternating names and values.</summary>
    public ServerReply? this[string name] => Items.Chunk(2).FirstOrDefault(pair => pair[0].Text == name)?[1];

    /// <summary>Formats the reply on one line.</summary>
    public override string ToString() => this switch
    {
        { Items.Count: > 0 } => $"{Kind}[{string.Join(' ', Items)}]",
        { Text: null } => $"{Kind}nil",
        { Kind: '$' } => $"\"{Escape(Text)}\"",
        _ => $"{Kind}{Escape(Text)}",
    };

    private static string Escape(string text) =>
        string.Concat(
            text.Select(character => character is >= ' ' and <= '~' ? $"{character}" : $"\\x{(int)character:x2}"));

    private static string ReadLine(Stream input)
    {
        var line = new StringBuilder();
        for (var next = ReadByte(input); next != '\n'; next = ReadByte(input))
        {
            line.Append((char)next);
        }

        return line.ToString().TrimEnd('\r');
    }

    private static int ReadByte(Stream input)
    {
        var next = input.ReadByte();
        return next >= 0 ? next : throw new EndOfStreamException();
    }
}
