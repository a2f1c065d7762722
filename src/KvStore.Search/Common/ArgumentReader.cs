namespace KvStore.Search;

/// <summary>Reads the options of a search command, which nest and repeat, one argument at a time.</summary>
/// <param name="end">The index after the last argument to read.</param>
internal sealed class ArgumentReader(Arguments request, int position, int end)
{
    private string _option = "";

    public ArgumentReader(Arguments request, int position)
        : this(request, position, request.Count)
    {
    }

    public bool HasMore => position < end;

    public int RemainingCount => end - position;

    /// <summary>Creates the error for an option that Redis has, or that nobody has.</summary>
    public static CommandException Refuse(string option) => new($"Unknown or unsupported argument `{option}`");

    /// <summary>Reads a keyword, in upper case. Errors about the following arguments name it.</summary>
    public string ReadOption() => _option = ReadKeyword();

    public string ReadKeyword() => Arguments.DecodeExcerpt(Read().Span).ToUpperInvariant();

    /// <summary>Returns a later argument in upper case, without reading it; empty if there is none.</summary>
    public string PeekKeyword(int offset) =>
        offset < RemainingCount ? request.GetExcerpt(position + offset).ToUpperInvariant() : "";

    /// <summary>Reads the next argument if it is a given keyword.</summary>
    public bool TryRead(string keyword)
    {
        if (!HasMore || !Ascii.EqualsIgnoreCase(request[position].Span, keyword))
        {
            return false;
        }

        _option = keyword;
        position++;
        return true;
    }

    public ReadOnlyMemory<byte> Read() => HasMore ? request[position++] : throw Fail("an argument is missing");

    public string ReadText() => Encoding.UTF8.GetString(Read().Span);

    public long ReadInteger(long min = 0, long max = long.MaxValue) =>
        Arguments.TryParseInteger(Read().Span, out var number) && number >= min && number <= max
            ? number
            : throw Fail($"expected an integer from {min}" + (max < long.MaxValue ? $" to {max}" : " on"));

    public double ReadNumber(double max = double.MaxValue) =>
        Score.TryParse(Read().Span, out var number) && number >= 0 && number <= max
            ? number
            : throw Fail("expected a number from 0" + (max < double.MaxValue ? $" to {max}" : " on"));

    /// <summary>Reads a count, and returns a reader of that many arguments, which this one skips.</summary>
    public ArgumentReader ReadList()
    {
        var count = ReadInteger();
        if (count > RemainingCount)
        {
            throw Fail($"expected {count} arguments, but {RemainingCount} follow");
        }

        position += (int)count;
        return new ArgumentReader(request, position - (int)count, position) { _option = _option };
    }

    public List<ReadOnlyMemory<byte>> ReadRest()
    {
        var rest = new List<ReadOnlyMemory<byte>>(RemainingCount);
        while (HasMore)
        {
            rest.Add(Read());
        }

        return rest;
    }

    /// <summary>Creates the error for a mistake in the current option.</summary>
    public CommandException Fail(string problem) =>
        new(_option == "" ? $"Bad arguments: {problem}" : $"Bad arguments for {_option}: {problem}");
}
