namespace KvStore.Search;

/// <summary>What the parsers of one query share: its text, its options and its index.</summary>
internal sealed class QueryReader(QueryContext context, QueryOptions options, ReadOnlyMemory<byte> text)
{
    public QueryContext Context => context;

    public QueryOptions Options => options;

    public TextCursor Cursor { get; } = new(text);

    /// <summary>Whether <c>$name</c> follows. In dialect 1, that needs <c>PARAMS</c>.</summary>
    public bool IsAtParameter => Cursor.Current == '$'
        && (options.Dialect > 1 || options.Parameters.Count > 0)
        && Words.StartsWithWord(Cursor.Rest.Span[1..]);

    /// <summary>Whether <c>w'pattern'</c> follows.</summary>
    public bool IsAtWildcard => Cursor.Current == 'w' && Cursor.Peek(1) is '\'' or '"'
        && Cursor.Rest.Span[2..].Contains((byte)Cursor.Peek(1));

    public ReadOnlyMemory<byte> ReadParameter()
    {
        Cursor.Expect("$");
        var name = Cursor.ReadName();
        var value = options.Parameters.TryGetValue(name, out var found)
            ? found
            : throw new CommandException($"No such parameter `{Command.Truncate(name)}`");
        context.Meter.Charge(value.Length);
        context.Meter.Retain(value.Length); // A query can use a large one any number of times.
        return value;
    }

    /// <summary>Reads a parameter, or else what stands before the next space, bracket or arrow.</summary>
    public ReadOnlyMemory<byte> ReadValue() => Cursor.SkipSpace() == '$'
        ? ReadParameter()
        : Cursor.ReadUntil(next => next <= ' ' || ",;|()[]{}=".Contains(next));

    public double ReadNumber()
    {
        var isNegated = Cursor.TryRead("-$");
        Cursor.Position -= isNegated ? 1 : 0;
        var start = Cursor.Position;
        return PropertyValue.TryParse(ReadValue().Span, out var number)
            ? isNegated ? -number : number
            : throw Cursor.Fail("expected a number", start);
    }

    public int ReadCount()
    {
        var start = Cursor.Position;
        return Arguments.TryParseInteger(ReadValue().Span, out var count) && count >= 0
            ? (int)Math.Min(count, int.MaxValue / 4)
            : throw Cursor.Fail("expected an integer from 0 on", start);
    }

    /// <summary>Reads the pattern of <c>w'pattern'</c>, as it is written.</summary>
    public ReadOnlyMemory<byte> ReadWildcard()
    {
        Cursor.Position++;
        if (Cursor.Peek(1) != '$')
        {
            return Cursor.ReadQuoted();
        }

        var quote = Cursor.Current.ToString();
        Cursor.Position++;
        var pattern = ReadParameter();
        Cursor.Expect(quote);
        return pattern;
    }

    /// <summary>Reads <c>@name</c>, and returns its field.</summary>
    public Field ReadField(params ReadOnlySpan<FieldType> types)
    {
        Cursor.Expect("@");
        var start = Cursor.Position - 1;
        return GetField(Cursor.ReadFieldName(), start, types);
    }

    /// <param name="position">Where the query has the name.</param>
    public Field GetField(string name, int position, params ReadOnlySpan<FieldType> types) =>
        options.GetField(name, types, problem => Cursor.Fail(problem, position));

    /// <summary>Reads <c>=&gt;{$name: value; …}</c> if it follows.</summary>
    /// <param name="readValue">Reads the value for a name in upper case, or returns false if that is unknown.</param>
    public void ReadAttributes(Func<string, bool> readValue)
    {
        var start = Cursor.Position;
        if (!Cursor.TryRead("=>") || !Cursor.TryRead("{"))
        {
            Cursor.Position = start;
            return;
        }

        while (!Cursor.TryRead("}"))
        {
            Cursor.Expect("$");
            start = Cursor.Position;
            var name = Cursor.ReadName();
            Cursor.Expect(":");
            if (!readValue(name.ToUpperInvariant()))
            {
                throw Cursor.Fail($"the attribute `{Command.Truncate(name)}` is not supported here", start);
            }

            Cursor.TryRead(";");
        }
    }
}
