namespace KvStore.Resp;

/// <summary>
/// The keyword options of a request, which may come in any order and may take arguments: <c>LIMIT 0 10 ALPHA</c>. If an
/// option is repeated, lookups by name return its last occurrence.
/// </summary>
public readonly struct RequestOptions
{
    private const int MaxSearchedOptions = 16;

    private readonly Arguments _request;
    private readonly List<(string Name, int ArgumentIndex)>? _options; // Null if there are none, which is common.

    // Set if there are many options. A handler may look one up for each element, so that must take constant time.
    private readonly Dictionary<string, int>? _lastIndexes;

    /// <summary>Parses options until one is unknown or lacks an argument. See <see cref="NextIndex"/>.</summary>
    /// <param name="from">The index of the first option.</param>
    /// <param name="known">
    /// The accepted options in uppercase, each followed by its number of arguments if it takes any: <c>"LIMIT 2"</c>.
    /// </param>
    public RequestOptions(Arguments request, int from, params ReadOnlySpan<string> known)
    {
        _request = request;
        NextIndex = from;
        while (NextIndex < request.Count
            && Match(request[NextIndex].Span, known) is { } option
            && NextIndex + option.ArgumentCount < request.Count)
        {
            _options ??= [];
            _options.Add((option.Name, NextIndex + 1));
            NextIndex += 1 + option.ArgumentCount;
        }

        if (_options is { Count: > MaxSearchedOptions })
        {
            _lastIndexes = [];
            foreach (var (name, index) in _options)
            {
                _lastIndexes[name] = index;
            }
        }
    }

    /// <summary>The index of the first argument that was not consumed.</summary>
    public int NextIndex { get; }

    /// <summary>All options in request order, each with the index of its first argument.</summary>
    public IReadOnlyList<(string Name, int ArgumentIndex)> All => _options ?? [];

    /// <summary>Returns an option's first argument, or null if the option is absent.</summary>
    public ReadOnlyMemory<byte>? this[string name] =>
        ArgumentIndex(name) is > 0 and var index ? _request[index] : (ReadOnlyMemory<byte>?)null;

    /// <summary>Returns whether the request has an option, given by its name in uppercase.</summary>
    public bool Has(string name) => ArgumentIndex(name) > 0;

    /// <summary>Returns how often the request has an option, in time proportional to all its options.</summary>
    public int Count(string name)
    {
        var count = 0;
        for (var i = 0; i < _options?.Count; i++)
        {
            count += _options[i].Name == name ? 1 : 0;
        }

        return count;
    }

    /// <summary>Returns the index in the request of an option's first argument, or 0 if the option is absent.</summary>
    public int ArgumentIndex(string name)
    {
        if (_lastIndexes is not null)
        {
            return _lastIndexes.GetValueOrDefault(name);
        }

        for (var i = (_options?.Count ?? 0) - 1; i >= 0; i--)
        {
            if (_options![i].Name == name)
            {
                return _options[i].ArgumentIndex;
            }
        }

        return 0;
    }

    /// <summary>Decodes an option's first argument as UTF-8, or returns null if the option is absent.</summary>
    public string? GetString(string name) => this[name] is { } value ? Encoding.UTF8.GetString(value.Span) : null;

    /// <summary>Decodes the start of an option's first argument, or returns null if the option is absent.</summary>
    public string? GetExcerpt(string name) => this[name] is { } value ? Arguments.DecodeExcerpt(value.Span) : null;

    /// <summary>Parses an option's first argument as an integer, or returns null if the option is absent.</summary>
    /// <inheritdoc cref="Arguments.GetInteger"/>
    public long? GetInteger(string name, string error = CommandException.NotAnInteger, long min = long.MinValue) =>
        ArgumentIndex(name) is > 0 and var index ? _request.GetInteger(index, error, min) : null;

    /// <summary>Throws if an argument follows the options that were parsed.</summary>
    /// <param name="describe">Returns the error reply, given an excerpt of that argument.</param>
    public void ThrowIfAnyRemain(Func<string, string> describe)
    {
        if (NextIndex < _request.Count)
        {
            throw new CommandException(describe(_request.GetExcerpt(NextIndex)));
        }
    }

    private static (string Name, int ArgumentCount)? Match(ReadOnlySpan<byte> text, ReadOnlySpan<string> known)
    {
        foreach (var spec in known)
        {
            var space = spec.IndexOf(' ', StringComparison.Ordinal);
            var nameLength = space > 0 ? space : spec.Length;
            if (Ascii.EqualsIgnoreCase(text, spec.AsSpan(0, nameLength)))
            {
                var argumentCount = space > 0 ? int.Parse(spec.AsSpan(space), CultureInfo.InvariantCulture) : 0;
                return (spec[..nameLength], argumentCount);
            }
        }

        return null;
    }
}
