namespace KvStore.Search;

/// <summary>Parses the operators of a query. Its text, filters and vectors have parsers of their own.</summary>
/// <remarks>
/// The dialects differ in precedence. In dialect 1, <c>a | b c</c> has <c>b c</c> as one operand only because both are
/// plain words, <c>-a b</c> negates both, and <c>@title:a b</c> looks for both in the title. From dialect 2 on, a bar
/// binds loosest, and a minus or a field applies to the next operand alone. A part is null if it has only stop words.
/// </remarks>
internal sealed class QueryParser
{
    private const int NanosecondsPerByte = 30;
    private const int BytesPerOperand = 512;

    private readonly QueryContext _context;
    private readonly QueryOptions _options;
    private readonly QueryReader _reader;
    private readonly TextCursor _cursor;
    private readonly TextParser _text;
    private readonly FilterParser _filters;
    private readonly VectorParser _vectors;

    public QueryParser(QueryContext context, QueryOptions options, ReadOnlyMemory<byte> query, VectorCopies copies)
    {
        _context = context;
        _options = options;
        _reader = new QueryReader(context, options, query);
        _cursor = _reader.Cursor;
        _text = new TextParser(_reader);
        _filters = new FilterParser(_reader);
        _vectors = new VectorParser(_reader, copies);
    }

    /// <summary>Returns the documents that match the query and the filters of its options.</summary>
    /// <exception cref="CommandException">The query is invalid.</exception>
    public Matcher Parse(bool needsScores)
    {
        _context.NeedsScores = needsScores;
        _context.Meter.Charge((long)NanosecondsPerByte * _cursor.Rest.Length);
        var matcher = ParseExpression(_options.TextFields) ?? OrMatcher.Create(_context, []);
        if (_options.Filters.Count > 0)
        {
            matcher = new AndMatcher(_context.Meter, [matcher, .. _options.Filters]);
        }

        if (_cursor.TryRead("=>"))
        {
            matcher = _vectors.ParseNearest(matcher);
        }

        SkipPunctuation();
        return _cursor.IsAtEnd ? matcher : throw _cursor.Fail("this is unexpected");
    }

    private Matcher? ParseExpression(HashSet<int>? fields) => _options.Dialect == 1
        ? ParseIntersection(() => ParseUnion(() => ParseOperand(fields)))
        : ParseUnion(() => ParseIntersection(() => ParseOperand(fields)));

    private Matcher? ParseUnion(Func<Matcher?> parsePart)
    {
        List<Matcher?> parts = [parsePart()];
        while (SkipPunctuation() == '|')
        {
            _cursor.Position++;
            parts.Add(HasOperand() ? parsePart() : throw _cursor.Fail("expected an alternative"));
        }

        return parts.OfType<Matcher>().ToList() is [_, ..] found ? OrMatcher.Create(_context, found) : null;
    }

    /// <param name="ends">What ends it, besides what ends every operand.</param>
    private Matcher? ParseIntersection(Func<Matcher?> parsePart, string ends = "")
    {
        var parts = new List<Matcher?>();
        while (HasOperand() && (parts.Count == 0 || !ends.Contains(_cursor.Current)))
        {
            parts.Add(parsePart());
        }

        return _text.Intersect([.. parts.OfType<Matcher>()], _options.Slop, _options.IsInOrder);
    }

    private bool HasOperand() => SkipPunctuation() is not (')' or '|' or '=') && !_cursor.IsAtEnd;

    // Skips what is neither a word nor syntax, as a document's text does, and returns what follows.
    private char SkipPunctuation()
    {
        while (Words.MeasureCharacter(_cursor.Rest.Span) is < 0 and var negatedLength && !IsAtSyntax())
        {
            _cursor.Position -= negatedLength;
        }

        return _cursor.Current;

        bool FollowsWord() => _cursor.Position > 0
            && (_cursor.Peek(-1) is '_' or >= '\x80' || char.IsAsciiLetterOrDigit(_cursor.Peek(-1)));

        bool IsAtSyntax() => _cursor.Current switch
        {
            '(' or ')' or '[' or ']' or '{' or '}' or '|' or '@' or ':' or ';' or '~' or '*' or '%' or '"' => true,
            '-' => !char.IsAsciiDigit(_cursor.Peek(1)) || !FollowsWord(), // Not in covid-19.
            '=' => _cursor.Peek(1) == '>',
            '$' => _reader.IsAtParameter,
            '\'' => _options.Dialect > 1 && _text.IsAtSingleQuotes,
            _ => false,
        };
    }

    private Matcher? ParseOperand(HashSet<int>? fields) => _cursor.Nest(() =>
    {
        _context.Meter.Retain(BytesPerOperand);
        return ParseAttributes(ParseBareOperand(fields));
    });

    private Matcher? ParseBareOperand(HashSet<int>? fields)
    {
        if (!HasOperand())
        {
            throw _cursor.Fail("expected an operand");
        }

        switch (_cursor.Current)
        {
            case '(':
                _cursor.Position++;
                var inner = HasOperand() ? ParseExpression(fields) : throw _cursor.Fail("expected an operand");
                _cursor.Expect(")");
                return inner;
            case '-' or '~':
                var isNegated = _cursor.Current == '-';
                _cursor.Position++;
                var operand = _options.Dialect == 1 && HasOperand()
                    ? ParseIntersection(() => ParseUnion(() => ParseOperand(fields)), ends: "-~\"")
                    : ParseOperand(fields);
                return operand is null ? null
                    : isNegated ? TestMatcher.Not(_context, operand)
                    : new WeightedMatcher(PostingMatcher.All(_context), operand, weight: 1);
            case '@':
                return ParseField(fields);
            case '*' when !_text.IsAtSuffix:
                _cursor.Position++;
                return PostingMatcher.All(_context);
            case 'i' or 'I' when _cursor.TryRead("ismissing("):
                return _filters.ParseMissing();
            default:
                List<Matcher?> terms = [_text.ParseTerm(fields)];
                while (_options.Dialect == 1 && HasOperand() && IsAtWord())
                {
                    terms.Add(_text.ParseTerm(fields));
                }

                return _text.Intersect([.. terms.OfType<Matcher>()], _options.Slop, _options.IsInOrder);
        }
    }

    private bool IsAtWord() => Words.StartsWithWord(_cursor.Rest.Span) && !_cursor.Rest.Span.StartsWith("ismissing("u8);

    private Matcher? ParseField(HashSet<int>? outerFields)
    {
        var start = _cursor.Position++;
        List<string> names = [_cursor.ReadFieldName()];
        while (_cursor.TryRead("|"))
        {
            _cursor.TryRead("@");
            names.Add(names.Count < SchemaParser.MaxFields
                ? _cursor.ReadFieldName()
                : throw _cursor.Fail($"the list has more than {SchemaParser.MaxFields} fields"));
        }

        if (!_cursor.TryRead(":"))
        {
            return names is [var only] ? _filters.ParseComparison(only, start) : throw _cursor.Fail("expected :");
        }

        if (names is [var name] && _cursor.SkipSpace() is '{' or '[')
        {
            return _cursor.TryRead("{") ? _filters.ParseTags(_reader.GetField(name, start, FieldType.Tag))
                : _cursor.TryRead("[") && _cursor.TryRead("VECTOR_RANGE")
                    ? _vectors.ParseRange(_reader.GetField(name, start, FieldType.Vector))
                    : _filters.ParseRange(_reader.GetField(name, start, FieldType.Numeric, FieldType.Geo));
        }

        if (names is [var tagName] && _cursor.TryRead("({"))
        {
            return _filters.ParseTagLists(_reader.GetField(tagName, start, FieldType.Tag));
        }

        var fields = names.Select(name => _reader.GetField(name, start, FieldType.Text).Number)
            .Where(number => outerFields?.Contains(number) != false)
            .ToHashSet();
        return _options.Dialect == 1 ? ParseUnion(() => ParseOperand(fields)) : ParseOperand(fields);
    }

    private Matcher? ParseAttributes(Matcher? matcher)
    {
        double? weight = null;
        long? slop = null;
        bool? isInOrder = null;
        _reader.ReadAttributes(name =>
        {
            switch (name)
            {
                case "WEIGHT":
                    weight = _reader.ReadNumber();
                    return true;
                case "SLOP":
                    slop = _reader.ReadCount();
                    return true;
                case "INORDER":
                    isInOrder = ReadBoolean();
                    return true;
                default:
                    return false;
            }
        });
        if (matcher is AndMatcher intersection && (slop is not null || isInOrder is not null))
        {
            var phrase = intersection as ProximityMatcher;
            isInOrder ??= phrase?.IsInOrder;
            matcher = _text.Intersect(intersection.Parts, slop ?? phrase?.Slop, isInOrder ?? false);
        }

        return matcher is null || weight is null ? matcher : new WeightedMatcher(matcher, matcher, weight.Value);

        bool ReadBoolean() => Encoding.UTF8.GetString(_reader.ReadValue().Span) switch
        {
            "1" => true,
            "0" => false,
            var text => bool.TryParse(text, out var value) ? value : throw _cursor.Fail("expected true or false"),
        };
    }
}
