namespace KvStore.Search;

/// <summary>The steps of an <c>FT.AGGREGATE</c>, through which the matches of its query stream as rows.</summary>
/// <remarks>
/// A row is an array with a place for each property that any step up to the next <c>GROUPBY</c> names. A field of the
/// schema is loaded when a step first uses it.
/// </remarks>
internal sealed class Pipeline
{
    private const int MaxProperties = 512;
    private const int NanosecondsPerProperty = 20;

    private static readonly Comparer<ReadOnlyMemory<byte>> KeyOrder =
        Comparer<ReadOnlyMemory<byte>>.Create((left, right) => left.Span.SequenceCompareTo(right.Span));

    private readonly QueryContext _context;
    private readonly Matcher _matcher;
    private readonly bool _returnsArrays;
    private readonly List<string?> _firstNames = []; // Null for a place that no client can name.
    private readonly Dictionary<string, Func<Candidate, PropertyValue>> _computable = [];
    private readonly List<(int Property, Func<Candidate, PropertyValue> Get)> _computed = [];
    private readonly List<(int Property, Func<Document, PropertyValue> Read)> _loaded = [];
    private readonly Dictionary<string, string> _loadedIdentifiers = []; // By the property's name.
    private readonly Dictionary<string, Field?> _loadedFields = []; // Likewise, while it has that field's values.
    private readonly Dictionary<int, int> _arrays = []; // For a property, the place of all matches of its path.
    private readonly HashSet<int> _appliedSinceArrangement = [];
    private readonly List<Func<IEnumerable<PropertyValue[]>, IEnumerable<PropertyValue[]>>> _steps = [];
    private List<string?> _names; // Of the properties after the last step.
    private int? _wholeDocument; // The place with the names and values from LOAD *.
    private int? _alwaysMissing;
    private Arrangement? _arrangement; // The last, if only APPLY has followed it.
    private long? _total;
    private bool _isFiltered;

    /// <param name="returnsArrays">Whether the result has all matches of a JSON path. Steps use the first.</param>
    public Pipeline(QueryContext context, Matcher matcher, bool returnsArrays)
    {
        _context = context;
        _matcher = matcher;
        _returnsArrays = returnsArrays && context.Schema.Type == DataType.Json;
        _names = _firstNames;
        if (context.NeedsScores)
        {
            _computable["__score"] = candidate => context.Schema.Score * matcher.GetScore(candidate);
            Load("__score", "__score");
        }

        foreach (var name in context.Distances.Keys)
        {
            _computable[name] = candidate => context.GetDistance(name, candidate.Key);
            Load(name, name);
        }

        _computable["__key"] = candidate => candidate.Key;
    }

    /// <summary>The number of rows that a <c>SORTBY</c> returns without a <c>MAX</c> or a <c>LIMIT</c>.</summary>
    public int DefaultSortLimit { get; init; }

    /// <summary>After a run: the number of rows before the last limit; null after a <c>FILTER</c>.</summary>
    public long? Total => _total;

    private bool IsGrouped => _names != _firstNames;

    /// <summary>Refuses rows so wide that a step on one of them could take long, or overflow the stack.</summary>
    public static void CheckWidth(int count) =>
        CommandException.ThrowIfOverLimit("ERR there are too many properties", count, MaxProperties, "properties");

    /// <summary>Adds <c>LOAD</c> for a field of the schema, a field of a hash, or a JSON path.</summary>
    public void Load(string identifier, string name)
    {
        CommandException.ThrowIf(IsGrouped, "LOAD cannot be applied after GROUPBY");
        _context.Meter.Charge((long)NanosecondsPerProperty * _names.Count);
        var field = _context.Schema.FieldsByName.GetValueOrDefault(identifier);
        var stored = field is null ? identifier : GetIdentifier(field);
        if (_names.Contains(name))
        {
            CommandException.ThrowIf(
                identifier != name && stored != _loadedIdentifiers.GetValueOrDefault(name),
                $"Property `{Command.Truncate(name)}` specified more than once");
            return;
        }

        var property = Define(name);
        _loadedIdentifiers[name] = stored;
        _loadedFields[name] = field ?? _context.Schema.Fields.FirstOrDefault(each => GetIdentifier(each) == stored);
        if (_computable.TryGetValue(identifier, out var compute))
        {
            _computed.Add((property, compute));
            return;
        }

        var source = field?.Source ?? FieldSource.Parse(Encoding.UTF8.GetBytes(identifier), _context.Schema.Type);
        _loaded.Add((property, document => document.Read(source, isNumeric: field?.Type == FieldType.Numeric)));
        if (_returnsArrays)
        {
            _arrays[property] = Define(name: null);
            _loaded.Add((_arrays[property], document => document.Read(source, isArray: true)));
        }

        static string GetIdentifier(Field field) => Encoding.UTF8.GetString(field.Source.Identifier);
    }

    /// <summary>Adds <c>LOAD *</c>.</summary>
    public void LoadAll()
    {
        CommandException.ThrowIf(IsGrouped, "LOAD cannot be applied after GROUPBY");
        _wholeDocument ??= Define(name: null);
        _loaded.Add((_wholeDocument.Value, document => PropertyValue.List(
            [.. document.ReadAll(_returnsArrays).SelectMany(field => (PropertyValue[])[field.Key, field.Value])])));
    }

    public void Apply(ReadOnlyMemory<byte> text, string name)
    {
        var expression = new ExpressionParser(text, FindOperand).Parse();
        var property = Define(name);
        _arrays.Remove(property);
        _loadedFields.Remove(name);
        _appliedSinceArrangement.Add(property);
        _steps.Add(rows => rows.Select(row =>
        {
            row[property] = expression(row, _context.Meter);
            return row;
        }));
    }

    public void Filter(ReadOnlyMemory<byte> text)
    {
        var expression = new ExpressionParser(text, FindOperand).Parse();
        _isFiltered = true;
        _arrangement?.Limit ??= int.MaxValue;
        _arrangement = null;
        _steps.Add(rows =>
        {
            _total = null;
            return rows.Where(row => expression(row, _context.Meter).IsTrue);
        });
    }

    /// <param name="reducers">Each one's name in the result, and what creates it.</param>
    public void Group(List<string> names, List<(string Name, Func<Reducer> Create)> reducers)
    {
        var grouping = new Grouping(names.ConvertAll(Find), reducers.ConvertAll(each => each.Create), _context.Meter);
        var nextNames = _names = [.. names, .. reducers.Select(reducer => reducer.Name)];
        CommandException.ThrowIf(nextNames.Distinct().Count() < nextNames.Count, "Property specified more than once");
        _arrangement = null;
        _wholeDocument = null;
        _arrays.Clear();
        reducers.ForEach(reducer => _loadedFields.Remove(reducer.Name));
        _steps.Add(rows =>
        {
            foreach (var row in rows)
            {
                grouping.Add(row);
            }

            _total = grouping.Count;
            return grouping.GetRows(nextNames.Count).Select(BeginRow);
        });
    }

    /// <summary>Adds <c>SORTBY</c>. As in Redis, it shares a step with a <c>LIMIT</c> before it, if it can.</summary>
    /// <param name="max">The number of rows to pass on; null if the request names none.</param>
    public void Sort(List<(string Name, bool IsDescending)> names, int? max)
    {
        var keys = names.ConvertAll(key => FindSortKey(key.Name) with { IsDescending = key.IsDescending });
        var arrangement = _arrangement is { Keys: [] } limit
            && !keys.Exists(key => _appliedSinceArrangement.Contains(key.Property))
                ? limit
                : AddArrangement();
        arrangement.Keys.AddRange(keys);
        arrangement.Limit = max ?? arrangement.Limit;
    }

    /// <summary>Adds <c>LIMIT</c>, which shares a step with a <c>SORTBY</c> or a <c>LIMIT</c> before it.</summary>
    public void Limit(int offset, int count)
    {
        var arrangement = _arrangement ?? AddArrangement();
        arrangement.Offset = offset;
        arrangement.Limit = count;
    }

    /// <summary>Returns a property that a step reads, in ascending order.</summary>
    /// <exception cref="CommandException">The rows have none with that name.</exception>
    public SortKey FindSortKey(string name) => new(Find(name), Field: _loadedFields.GetValueOrDefault(name));

    /// <summary>Runs the steps, and returns each row as names and values, without those that are missing.</summary>
    public IEnumerable<List<PropertyValue>> Run()
    {
        var names = _names.ConvertAll(name => name is null ? default : (PropertyValue)name);
        foreach (var row in _steps.Aggregate(ListMatches().Select(CreateRow), (rows, step) => step(rows)))
        {
            var output = new List<PropertyValue>();
            for (var i = 0; i < names.Count; i++)
            {
                if (names[i].HasValue && row[i].Kind != PropertyKind.Missing)
                {
                    output.AddRange(names[i], row[_arrays.GetValueOrDefault(i, i)]);
                }
            }

            var fields = (_wholeDocument is { } whole ? row[whole].Items : null) ?? [];
            output.AddRange(fields.Chunk(2).Where(field => !names.Contains(field[0])).SelectMany(field => field));
            yield return output;
        }
    }

    // Returns the position of a property that a step reads.
    private int Find(string name)
    {
        _context.Meter.Charge((long)NanosecondsPerProperty * _names.Count);
        var isKnown = _computable.ContainsKey(name) || _context.Schema.FieldsByName.ContainsKey(name);
        if (!IsGrouped && (isKnown || _wholeDocument is not null))
        {
            Load(name, name);
        }

        return _names.IndexOf(name) is >= 0 and var property
            ? property
            : throw new CommandException($"Property `{Command.Truncate(name)}` not loaded nor in pipeline");
    }

    // As in Redis, LOAD * gives an expression a JSON document as a whole, and none of its fields.
    private int FindOperand(string name) =>
        _wholeDocument is not null && _context.Schema.Type == DataType.Json && name != "__key" && !_names.Contains(name)
        && _context.Schema.FieldsByName.GetValueOrDefault(name) is not { IsSortable: true }
            ? _alwaysMissing ??= Define(name: null) // No obstacle to loading the field later.
            : Find(name);

    private int Define(string? name)
    {
        _context.Meter.Charge((long)NanosecondsPerProperty * _names.Count);
        if (name is null || !_names.Contains(name))
        {
            _names.Add(name);
            CheckWidth(_names.Count(each => each is not null));
        }

        return _names.LastIndexOf(name);
    }

    private Arrangement AddArrangement()
    {
        var isFiltered = _isFiltered;
        var arrangement = _arrangement = new Arrangement(_context.Meter);
        _appliedSinceArrangement.Clear();
        _steps.Add(rows =>
        {
            var arranged = arrangement.Run(rows, DefaultSortLimit);
            _total = arrangement.Total ?? _total ?? (isFiltered ? null : CountMatches());
            return arranged.Select(BeginRow);
        });
        return arrangement;
    }

    // The order is that of FT.SEARCH, unless that has scores.
    private IEnumerable<Candidate> ListMatches()
    {
        if (_matcher.Distances is { } distances)
        {
            return _matcher.Enumerate()
                .OrderBy(candidate => distances[candidate.Key])
                .ThenBy(candidate => candidate.Key, KeyOrder);
        }

        return _matcher.IsInKeyOrder || _matcher.Estimate(Ranking.MaxReordered) == Ranking.MaxReordered
            ? _matcher.Enumerate()
            : _matcher.Enumerate().OrderBy(candidate => candidate.Key, KeyOrder);
    }

    private long CountMatches() => _matcher.Count() ?? _matcher.Enumerate().LongCount();

    private PropertyValue[] BeginRow(PropertyValue[] row)
    {
        _context.Meter.BeginRow();
        return row;
    }

    private PropertyValue[] CreateRow(Candidate candidate)
    {
        _context.Meter.Charge(NanosecondsPerProperty * (5L + _firstNames.Count));
        var row = BeginRow(new PropertyValue[_firstNames.Count]);
        _computed.ForEach(computed => row[computed.Property] = computed.Get(candidate));
        return _loaded.Count == 0 ? row : _context.Read(candidate.Key, document =>
        {
            _loaded.ForEach(loaded => row[loaded.Property] = loaded.Read(document));
            return row;
        });
    }
}
