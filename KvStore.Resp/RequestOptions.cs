namespace KvStore.Resp;

/// <summary>What a request says in words of any order, some with arguments behind them: <c>LIMIT 0 10 ALPHA</c>.</summary>
internal readonly struct RequestOptions
{
    private readonly Arguments _request;
    private readonly List<(string Word, int At)>? _found; // Null for none, as with most requests.

    /// <summary>Reads the words from a place on, up to the first one that is not known or lacks an argument.</summary>
    /// <param name="known">In capitals, each with how many arguments it has, if any: <c>LIMIT 2</c>.</param>
    public RequestOptions(Arguments request, int from, params ReadOnlySpan<string> known)
    {
        (_request, Next) = (request, from);
        while (Next < request.Count && Find(request[Next].Span, known) is { } option && Next + option.Arguments < request.Count)
        {
            (_found ??= []).Add((option.Word, Next + 1));
            Next += 1 + option.Arguments;
        }
    }

    /// <summary>Where the first argument stands that belongs to none of them.</summary>
    public int Next { get; }

    /// <summary>The words in their order, and where the arguments of each begin.</summary>
    public IReadOnlyList<(string Word, int At)> All => _found ?? [];

    /// <summary>The first argument of a word; null when the word is not there. If it is there twice, the last one counts.</summary>
    public ReadOnlyMemory<byte>? this[string word] => At(word) is > 0 and var at ? _request[at] : (ReadOnlyMemory<byte>?)null;

    public bool Has(string word) => At(word) > 0;

    /// <summary>Where the arguments of a word begin; 0 when it is not there.</summary>
    public int At(string word) => _found?.FindLast(option => option.Word == word).At ?? 0;

    public string? Text(string word) => At(word) is > 0 and var at ? _request.Text(at) : null;

    /// <inheritdoc cref="Arguments.Integer(int, string, long)"/>
    public long? Integer(string word, string fault = CommandException.NoInteger, long min = long.MinValue) =>
        At(word) is > 0 and var at ? _request.Integer(at, fault, min) : null;

    private static (string Word, int Arguments)? Find(ReadOnlySpan<byte> text, ReadOnlySpan<string> known)
    {
        foreach (var option in known)
        {
            var length = option.IndexOf(' ', StringComparison.Ordinal) is > 0 and var end ? end : option.Length;
            if (Ascii.EqualsIgnoreCase(text, option.AsSpan(0, length)))
            {
                return (option[..length], length == option.Length ? 0 : int.Parse(option.AsSpan(length), CultureInfo.InvariantCulture));
            }
        }

        return null;
    }
}
