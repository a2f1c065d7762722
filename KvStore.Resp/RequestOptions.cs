namespace KvStore.Resp;

/// <summary>
/// What a request says in words of any order, some with arguments behind them: <c>LIMIT 0 10 ALPHA</c>.
/// </summary>
internal readonly struct RequestOptions
{
    private readonly Arguments _request;
    private readonly List<(string Word, int At)>? _found; // Null for none, as with most requests.

    /// <summary>Reads the words from a place on, up to the first one that is not known or lacks an argument.</summary>
    /// <param name="known">In capitals, each with how many arguments it has, if any: <c>LIMIT 2</c>.</param>
    public RequestOptions(Arguments request, int from, params ReadOnlySpan<string> known)
    {
        _request = request;
        NextIndex = from;
        while (NextIndex < request.Count
            && Find(request[NextIndex].Span, known) is { } option
            && NextIndex + option.Arguments < request.Count)
        {
            (_found ??= []).Add((option.Word, NextIndex + 1));
            NextIndex += 1 + option.Arguments;
        }
    }

    /// <summary>Where the first argument stands that belongs to none of them.</summary>
    public int NextIndex { get; }

    /// <summary>The words in their order, and where the arguments of each begin.</summary>
    public IReadOnlyList<(string Word, int At)> All => _found ?? [];

    /// <summary>
    /// The first argument of a word; null when the word is not there. If it is there twice, the last one counts.
    /// </summary>
    public ReadOnlyMemory<byte>? this[string word] =>
        ArgumentIndex(word) is > 0 and var at ? _request[at] : (ReadOnlyMemory<byte>?)null;

    public bool Has(string word) => ArgumentIndex(word) > 0;

    /// <summary>Where the arguments of a word begin; 0 when it is not there.</summary>
    public int ArgumentIndex(string word) => _found?.FindLast(option => option.Word == word).At ?? 0;

    public string? GetString(string word) => ArgumentIndex(word) is > 0 and var at ? _request.GetString(at) : null;

    /// <inheritdoc cref="Arguments.GetInteger(int, string, long)"/>
    public long? GetInteger(string word, string error = CommandException.NotAnInteger, long min = long.MinValue) =>
        ArgumentIndex(word) is > 0 and var at ? _request.GetInteger(at, error, min) : null;

    private static (string Word, int Arguments)? Find(ReadOnlySpan<byte> text, ReadOnlySpan<string> known)
    {
        foreach (var option in known)
        {
            var length = option.IndexOf(' ', StringComparison.Ordinal) is > 0 and var end ? end : option.Length;
            if (Ascii.EqualsIgnoreCase(text, option.AsSpan(0, length)))
            {
                return (
                    option[..length],
                    length == option.Length ? 0 : int.Parse(option.AsSpan(length), CultureInfo.InvariantCulture));
            }
        }

        return null;
    }
}
