namespace KvStore.Search;

/// <summary>Parses the arguments of <c>FT.CREATE</c>, which are also how the catalog stores a definition.</summary>
internal static class SchemaParser
{
    public const int MaxFields = 255;

    /// <summary>Returns the definition of an index. It is parsed once for each catalog.</summary>
    public static IndexSchema GetSchema(this StoredIndex index) => (IndexSchema)(index.Schema ??=
        Parse(new ArgumentReader(Arguments.Create([.. index.Arguments.Select(argument => argument.Memory)]), 0)));

    /// <summary>Returns whether the next argument, or a later one, is followed by what follows a field.</summary>
    public static bool IsFieldNext(this ArgumentReader reader, int offset = 0) =>
        reader.PeekKeyword(offset + 1) is "AS" or "TEXT" or "TAG" or "NUMERIC" or "GEO" or "VECTOR";

    private static IndexSchema Parse(ArgumentReader reader)
    {
        var schema = new IndexSchema();
        while (!reader.TryRead("SCHEMA"))
        {
            CommandException.ThrowIf(!reader.HasMore, "No schema found");
            ParseOption(reader, schema);
        }

        CommandException.ThrowIf(!reader.HasMore, "Fields arguments are missing");
        while (reader.HasMore)
        {
            CommandException.ThrowIf(schema.Fields.Count == MaxFields, $"Schema is limited to {MaxFields} fields");
            var field = ParseField(reader, schema);
            CommandException.ThrowIf(
                !schema.FieldsByName.TryAdd(field.Name, field),
                $"Duplicate field in schema - {Command.Truncate(field.Name)}");
        }

        if (schema.Prefixes.Count == 0)
        {
            schema.Prefixes.Add(default);
        }

        return schema;
    }

    private static void ParseOption(ArgumentReader reader, IndexSchema schema)
    {
        switch (reader.ReadOption())
        {
            case "ON":
                schema.Type = reader.ReadKeyword() switch
                {
                    "HASH" => DataType.Hash,
                    "JSON" => DataType.Json,
                    _ => throw reader.Fail("expected HASH or JSON"),
                };
                break;
            case "PREFIX":
                schema.Prefixes.AddRange(reader.ReadList().ReadRest());
                break;
            case "FILTER":
                schema.Filter = ParseFilter(reader.Read());
                break;
            case "LANGUAGE":
                schema.Language = Language.Parse(reader.ReadText());
                break;
            case "SCORE":
                schema.Score = reader.ReadNumber(max: 1);
                break;
            case "STOPWORDS":
                schema.StopWords = new(reader.ReadList().ReadRest().Select(Words.ToLower), KeyComparer.Instance);
                break;
            case "SKIPINITIALSCAN":
                schema.SkipsInitialScan = true;
                break;
            case "MAXTEXTFIELDS":
                break; // Every index can get more text fields.
            case var option:
                throw ArgumentReader.Refuse(option);
        }
    }

    private static IndexSchema.KeyCondition ParseFilter(ReadOnlyMemory<byte> text)
    {
        var properties = new List<string>();
        var expression = new ExpressionParser(text, Resolve).Parse();
        return new IndexSchema.KeyCondition(Encoding.UTF8.GetString(text.Span), expression, properties);

        int Resolve(string name)
        {
            properties.Add(name);
            return properties.Count - 1;
        }
    }

    private static Field ParseField(ArgumentReader reader, IndexSchema schema)
    {
        var identifier = reader.Read();
        var name = reader.TryRead("AS") ? reader.ReadText() : Encoding.UTF8.GetString(identifier.Span);
        var typeName = reader.HasMore ? reader.ReadOption() : "";
        var type = typeName switch
        {
            "TEXT" => FieldType.Text,
            "TAG" => FieldType.Tag,
            "NUMERIC" => FieldType.Numeric,
            "GEO" => FieldType.Geo,
            "VECTOR" => FieldType.Vector,
            "" => throw new CommandException($"Field `{Command.Truncate(name)}` does not have a type"),
            _ => throw new CommandException(
                $"Invalid field type `{typeName}` for field `{Command.Truncate(name)}`" + schema.Fields switch
                {
                    [.., { Type: FieldType.Vector }] => ". If that is an attribute, check the count after FLAT or HNSW",
                    [.., var last] => $". It is no option of `{Command.Truncate(last.Name)}` either",
                    _ => "",
                }),
        };
        var source = FieldSource.Parse(identifier, schema.Type, isInSchema: true);
        var field = new Field(schema.Fields.Count, name, source, type)
        {
            Separator = schema.Type == DataType.Hash ? (byte)',' : null,
            Space = type == FieldType.Vector ? ParseVectorSpace(reader) : null,
        };
        if (field.IsNumber && schema.SummarySlotCount < IndexSchema.MaxSummarySlots)
        {
            field.SummarySlot = schema.SummarySlotCount++;
        }

        while (TryParseFieldOption(reader, field))
        {
        }

        schema.TagOrder ??= field is { Type: FieldType.Numeric, IsSortable: true } ? field : null;
        return field;
    }

    // What is no option of the field's type starts the next field, which may well be called "weight".
    private static bool TryParseFieldOption(ArgumentReader reader, Field field)
    {
        var isText = field.Type == FieldType.Text;
        var isTag = field.Type == FieldType.Tag;
        var isScalar = field.Type != FieldType.Vector;
        return Accept("SORTABLE", isScalar, () => field.IsSortable = true)
            || Accept("UNF", field.IsSortable, () => field.IsUnnormalized = true)
            || Accept("NOINDEX", isScalar, () => field.IsSearchable = false)
            || Accept("INDEXMISSING", applies: true, () => field.IndexesMissing = true)
            || Accept("INDEXEMPTY", isText || isTag, () => field.IndexesEmpty = true)
            || Accept("WITHSUFFIXTRIE", isText || isTag, () => field.HasSuffixTrie = true)
            || Accept("NOSTEM", isText, () => field.IsStemmed = false)
            || Accept("WEIGHT", isText, () => field.Weight = reader.ReadNumber())
            || Accept("PHONETIC", isText, () => throw ArgumentReader.Refuse("PHONETIC"))
            || Accept("CASESENSITIVE", isTag, () => field.IsCaseSensitive = true)
            || Accept("SEPARATOR", isTag, () => field.Separator = ReadSeparator());

        bool Accept(string option, bool applies, Action apply)
        {
            var isFound = applies && (!reader.IsFieldNext() || IsFieldAfterNext()) && reader.TryRead(option);
            if (isFound)
            {
                apply();
            }

            return isFound;
        }

        // As in SORTABLE text TEXT.
        bool IsFieldAfterNext() => reader.IsFieldNext(offset: 1);

        byte ReadSeparator() => reader.Read().Span is [var only] ? only : throw reader.Fail("expected one character");
    }

    private static VectorSpace ParseVectorSpace(ArgumentReader reader)
    {
        var algorithm = reader.ReadKeyword();
        var hasGraph = algorithm == "HNSW";
        if (!hasGraph && algorithm != "FLAT")
        {
            throw reader.Fail($"the algorithm `{algorithm}` is not supported. Use FLAT or HNSW");
        }

        var attributes = reader.ReadList();
        int? dimensions = null;
        string? type = null;
        string? metric = null;
        var m = 16;
        var efConstruction = 200;
        var efRuntime = 100; // Redis's 10 misses many neighbors.
        var epsilon = 0.01;
        while (attributes.HasMore)
        {
            switch (attributes.ReadOption())
            {
                case "DIM":
                    dimensions = (int)attributes.ReadInteger(1, VectorSpace.MaxDimensions);
                    break;
                case "TYPE":
                    type = ReadChoice("FLOAT32", "FLOAT64");
                    break;
                case "DISTANCE_METRIC":
                    metric = ReadChoice("L2", "IP", "COSINE");
                    break;
                case "M" when hasGraph:
                    m = (int)attributes.ReadInteger(2, 512);
                    break;
                case "EF_CONSTRUCTION" when hasGraph:
                    efConstruction = (int)attributes.ReadInteger(1, 4_096);
                    break;
                case "EF_RUNTIME" when hasGraph:
                    efRuntime = (int)attributes.ReadInteger(1, int.MaxValue);
                    break;
                case "EPSILON" when hasGraph:
                    epsilon = attributes.ReadNumber();
                    break;
                case "INITIAL_CAP" or "BLOCK_SIZE":
                    attributes.ReadInteger(); // They say how Redis allocates, and change no result.
                    break;
                case var option:
                    throw ArgumentReader.Refuse(option);
            }
        }

        if (dimensions is null || type is null || metric is null)
        {
            throw reader.Fail("TYPE, DIM and DISTANCE_METRIC are required");
        }

        return new VectorSpace(dimensions.Value, type == "FLOAT64", metric)
        {
            HasGraph = hasGraph,
            M = m,
            EfConstruction = efConstruction,
            EfRuntime = efRuntime,
            Epsilon = epsilon,
        };

        string ReadChoice(params string[] choices) => attributes.ReadKeyword() is var choice && choices.Contains(choice)
            ? choice
            : throw attributes.Fail($"`{choice}` is not supported. Use one of {string.Join(", ", choices)}");
    }
}
