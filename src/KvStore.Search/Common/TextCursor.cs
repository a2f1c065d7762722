namespace KvStore.Search;

/// <summary>A position in the text of a query or an expression, which its syntax errors report.</summary>
internal sealed class TextCursor(ReadOnlyMemory<byte> text)
{
    private const int MaxDepth = 100;
    private const int MaxExcerptBytes = 20;

    private int _depth;

    public int Position { get; set; }

    public ReadOnlyMemory<byte> Rest => text[Position..];

    public bool IsAtEnd => Position >= text.Length;

    /// <summary>The current byte; U+0000 at the end.</summary>
    public char Current => Peek(0);

    public char Peek(int offset) => Position + offset < text.Length ? (char)text.Span[Position + offset] : '\0';

    /// <summary>Skips white space, and returns the byte after it.</summary>
    public char SkipSpace()
    {
        while (!IsAtEnd && Current <= ' ')
        {
            Position++;
        }

        return Current;
    }

    /// <summary>Skips white space, and then a token if it follows, whatever its case.</summary>
    public bool TryRead(string token)
    {
        SkipSpace();
        var isFound = Rest.Length >= token.Length && Ascii.EqualsIgnoreCase(Rest.Span[..token.Length], token);
        Position += isFound ? token.Length : 0;
        return isFound;
    }

    public void Expect(string token)
    {
        if (!TryRead(token))
        {
            throw Fail($"expected {token}");
        }
    }

    /// <summary>Reads up to the first byte that ends something and has no backslash before it.</summary>
    /// <returns>The bytes as they are written.</returns>
    public ReadOnlyMemory<byte> ReadUntil(Func<char, bool> isEnd)
    {
        var start = Position;
        while (!IsAtEnd && !isEnd(Current))
        {
            Position = Math.Min(text.Length, Position + (Current == '\\' ? 2 : 1));
        }

        return text[start..Position];
    }

    /// <summary>Reads what is between the current quotation mark and the next, as it is written.</summary>
    public ReadOnlyMemory<byte> ReadQuoted()
    {
        var start = Position;
        var quote = Current;
        Position++;
        var quoted = ReadUntil(next => next == quote);
        if (IsAtEnd)
        {
            throw Fail("the quotation mark is not closed", start);
        }

        Position++;
        return quoted;
    }

    /// <summary>Reads the name of a parameter, an option or a function.</summary>
    public string ReadName()
    {
        var name = ReadUntil(next => next < 0x80 && next != '_' && next != '\\' && !char.IsAsciiLetterOrDigit(next));
        return name.IsEmpty ? throw Fail("expected a name") : Encoding.UTF8.GetString(Unescape(name).Span);
    }

    /// <summary>Reads the name of a field. Its periods need no backslash, because LangChain writes none.</summary>
    public string ReadFieldName()
    {
        var name = new StringBuilder(ReadName());
        while (Current == '.')
        {
            Position++;
            name.Append('.').Append(ReadName());
        }

        return name.ToString();
    }

    /// <summary>Removes the backslash from each escaped byte.</summary>
    public static ReadOnlyMemory<byte> Unescape(ReadOnlyMemory<byte> written)
    {
        var source = written.Span;
        if (!source.Contains((byte)'\\'))
        {
            return written;
        }

        var bytes = new byte[source.Length];
        var length = 0;
        for (var i = 0; i < source.Length; i++)
        {
            i += source[i] == '\\' && i + 1 < source.Length ? 1 : 0;
            bytes[length++] = source[i];
        }

        return bytes.AsMemory(0, length);
    }

    /// <summary>Parses something that can contain itself, without overflowing the stack.</summary>
    public T Nest<T>(Func<T> parse)
    {
        if (++_depth > MaxDepth)
        {
            throw Fail($"the nesting is deeper than {MaxDepth}");
        }

        var result = parse();
        _depth--;
        return result;
    }

    /// <param name="position">Where the problem is; null for the current position.</param>
    public CommandException Fail(string problem, int? position = null)
    {
        var rest = text.Span[(position ?? Position)..];
        var excerpt = Encoding.UTF8.GetString(rest[..Math.Min(rest.Length, MaxExcerptBytes)]);
        var near = rest.IsEmpty ? "at the end" : $"near {excerpt}";
        return new CommandException($"Syntax error at offset {position ?? Position} {near}: {problem}");
    }
}
