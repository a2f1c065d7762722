namespace KvStore.Search;

/// <summary>The options of <c>FT.SEARCH</c> and <c>FT.AGGREGATE</c> that say how to read the query.</summary>
internal sealed class QueryOptions(QueryContext context)
{
    public long Dialect { get; private set; } = 1;

    /// <summary>Whether a JSON path stands for an array of all its matches.</summary>
    public bool ReturnsArrays => Dialect >= 3;

    public Dictionary<string, ReadOnlyMemory<byte>> Parameters { get; } = [];

    /// <summary>Whether words are searched for without their stems.</summary>
    public bool IsVerbatim { get; private set; }

    public bool KeepsStopWords { get; private set; }

    public Language Language { get; private set; } = context.Schema.Language;

    public long? Slop { get; private set; }

    public bool IsInOrder { get; private set; }

    /// <summary>The text fields that are searched; null for all.</summary>
    public HashSet<int>? TextFields { get; private set; }

    /// <summary>What the documents must match besides the query.</summary>
    public List<Matcher> Filters { get; } = [];

    /// <summary>Reads the arguments of an option, and refuses one that is unknown.</summary>
    public void Parse(string option, ArgumentReader reader)
    {
        switch (option)
        {
            case "DIALECT":
                Dialect = reader.ReadInteger(1, 4);
                break;
            case "PARAMS":
                ParseParameters(reader.ReadList());
                break;
            case "TIMEOUT":
                context.Meter.TimeoutMs = reader.ReadInteger();
                break;
            case "VERBATIM":
                IsVerbatim = true;
                break;
            case "NOSTOPWORDS":
                KeepsStopWords = true;
                break;
            case "LANGUAGE":
                Language = Language.Parse(reader.ReadText());
                break;
            case "SLOP":
                Slop = reader.ReadInteger(-1, int.MaxValue) is >= 0 and var slop ? slop : null;
                break;
            case "INORDER":
                IsInOrder = true;
                break;
            case "INFIELDS":
                TextFields = [.. reader.ReadList().ReadRest().Select(name => GetField(name, FieldType.Text).Number)];
                break;
            case "INKEYS":
                Filters.Add(FindKeys(reader.ReadList().ReadRest()));
                break;
            case "SCORER":
                if (reader.ReadKeyword() is not ("BM25" or "BM25STD") and var scorer)
                {
                    throw reader.Fail($"`{scorer}` is not supported. Scores are BM25STD");
                }

                break;
            default:
                throw ArgumentReader.Refuse(option);
        }
    }

    /// <summary>Returns a field of a type that can be searched.</summary>
    /// <exception cref="CommandException">There is none with the name.</exception>
    public Field GetField(ReadOnlyMemory<byte> name, FieldType type) =>
        GetField(Encoding.UTF8.GetString(name.Span), [type], problem => new CommandException(problem));

    /// <inheritdoc cref="GetField(ReadOnlyMemory{byte}, FieldType)"/>
    /// <param name="types">The types that will do; none for any.</param>
    public Field GetField(string name, ReadOnlySpan<FieldType> types, Func<string, CommandException> fail)
    {
        var field = context.Schema.FieldsByName.GetValueOrDefault(name)
            ?? throw fail($"Unknown field `{Command.Truncate(name)}`");
        if (!types.IsEmpty && !types.Contains(field.Type))
        {
            var expected = string.Join(" or ", types.ToArray().Select(Field.GetTypeName));
            var example = field.Type switch
            {
                FieldType.Text => "word",
                FieldType.Tag => "{tag}",
                FieldType.Numeric => "[min max]",
                FieldType.Geo => "[longitude latitude radius km]",
                _ => "[VECTOR_RANGE radius $vector]",
            };
            throw fail(
                $"`{Command.Truncate(name)}` is a {Field.GetTypeName(field.Type)} field, not {expected}. "
                + $"It takes :{example}");
        }

        context.ThrowIfUnbuilt(field);
        return field.IsSearchable ? field : throw fail($"`{Command.Truncate(name)}` is a NOINDEX field");
    }

    private void ParseParameters(ArgumentReader list)
    {
        while (list.HasMore)
        {
            var name = list.ReadText();
            if (!Parameters.TryAdd(name, list.Read()))
            {
                throw list.Fail($"Duplicate parameter `{Command.Truncate(name)}`");
            }
        }
    }

    private ListMatcher FindKeys(List<ReadOnlyMemory<byte>> keys)
    {
        var documents = new RowFinder(context.Meter.Transaction, context.Postings);
        var found = keys.Distinct(KeyComparer.Instance)
            .Where(key => documents.Find([(byte)Section.Documents], key.Span) is not null);
        return new ListMatcher(context.Meter, found.ToDictionary(key => key, _ => 0.0, KeyComparer.Instance));
    }
}
