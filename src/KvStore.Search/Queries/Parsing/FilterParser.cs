namespace KvStore.Search;

/// <summary>Parses the parts of a query that test tags, numbers and points.</summary>
internal sealed class FilterParser(QueryReader reader)
{
    private static readonly string[] Comparisons = ["==", "!=", "<=", ">=", "<", ">"];

    private readonly QueryContext _context = reader.Context;
    private readonly TextCursor _cursor = reader.Cursor;

    /// <summary>Parses what follows <c>ismissing(</c>.</summary>
    public Matcher ParseMissing()
    {
        var start = _cursor.Position;
        var field = reader.ReadField();
        _cursor.Expect(")");
        return field.IndexesMissing
            ? new PostingMatcher(_context, PostingName.Of(Section.Missing, field))
            : throw _cursor.Fail("ismissing needs a field with INDEXMISSING", start);
    }

    /// <summary>Parses what follows <c>@name</c> in <c>@name &gt;= 5</c>.</summary>
    /// <param name="position">Where the query has the name.</param>
    public Matcher ParseComparison(string name, int position)
    {
        var symbol = Array.Find(Comparisons, _cursor.TryRead) ?? throw _cursor.Fail("expected : or a comparison");
        var field = reader.GetField(name, position, FieldType.Numeric);
        var number = reader.ReadNumber();
        var below = Between(field, (double.NegativeInfinity, false), (number, IsExclusive: symbol != "<="));
        var above = Between(field, (number, IsExclusive: symbol != ">="), (double.PositiveInfinity, false));
        return symbol switch
        {
            "==" => RangeMatcher.Between(_context, field, number, number),
            "!=" => OrMatcher.Create(_context, [below, above]),
            "<" or "<=" => below,
            _ => above,
        };
    }

    /// <summary>Parses what follows <c>@name:[</c>: one or two bounds, or a center and a radius.</summary>
    public Matcher ParseRange(Field field)
    {
        var matcher = field.Type == FieldType.Geo ? ParseCircle(field) : ParseBounds(field);
        _cursor.Expect("]");
        return matcher;
    }

    /// <summary>Parses what follows <c>@name:{</c>.</summary>
    public Matcher ParseTags(Field field)
    {
        var prefixes = new List<byte[]>();
        do
        {
            _context.Meter.Retain(3 * Meter.ItemBytes);
            prefixes.AddRange(ParseTag(field));
        }
        while (_cursor.TryRead("|"));
        _cursor.Expect("}");
        return OrMatcher.Create(_context, [.. prefixes.Select(prefix => new PostingMatcher(_context, prefix))]);
    }

    /// <summary>Parses what follows <c>@name:({</c> in <c>@name:({a}|{b})</c>, which LangChain writes.</summary>
    public Matcher ParseTagLists(Field field)
    {
        List<Matcher> lists = [ParseTags(field)];
        while (_cursor.TryRead("|"))
        {
            _cursor.Expect("{");
            lists.Add(ParseTags(field));
        }

        _cursor.Expect(")");
        return OrMatcher.Create(_context, lists);
    }

    // Returns the prefixes of the postings. Only a bar, a brace, and a star at either end need a backslash.
    private IEnumerable<byte[]> ParseTag(Field field)
    {
        var head = PostingName.Of(Section.Tags, field);
        var hasStarBefore = _cursor.TryRead("*");
        var start = _cursor.Position;
        if (reader.IsAtWildcard)
        {
            return _context.FindTerms(head, TermPattern.Wildcard(field.NormalizeTag(reader.ReadWildcard())));
        }

        var isQuoted = _cursor.Current is '"' or '\'' && _cursor.Rest.Span[1..].Contains((byte)_cursor.Current);
        var tag = reader.IsAtParameter ? reader.ReadParameter()
            : isQuoted ? TextCursor.Unescape(_cursor.ReadQuoted())
            : ReadUnquotedTag();
        var hasStarAfter = _cursor.TryRead("*");
        if (hasStarBefore || hasStarAfter)
        {
            return _context.FindTerms(head, TermPattern.Affix(field.NormalizeTag(tag), hasStarBefore, hasStarAfter));
        }

        return !tag.IsEmpty || field.IndexesEmpty
            ? [PostingName.WithTerm(head, field.NormalizeTag(tag).Span)]
            : throw _cursor.Fail("searching for an empty tag needs a field with INDEXEMPTY", start);
    }

    // Stops before the white space and the star with which the tag may end.
    private ReadOnlyMemory<byte> ReadUnquotedTag()
    {
        var start = _cursor.Position;
        var written = _cursor.ReadUntil(next => next is '|' or '}');
        var length = written.Length;
        while (length > 0 && written.Span[length - 1] <= ' ' && !IsEscaped(length - 1))
        {
            length--;
        }

        length -= length > 0 && written.Span[length - 1] == '*' && !IsEscaped(length - 1) ? 1 : 0;
        _cursor.Position = start + length;
        return TextCursor.Unescape(written[..length]);

        bool IsEscaped(int position) => (position - written.Span[..position].TrimEnd((byte)'\\').Length) % 2 == 1;
    }

    private RangeMatcher ParseBounds(Field field)
    {
        var min = ReadBound();
        _cursor.TryRead(",");
        return Between(field, min, _cursor.SkipSpace() == ']' && !min.IsExclusive ? min : ReadBound());

        (double Number, bool IsExclusive) ReadBound()
        {
            var isExclusive = _cursor.TryRead("(");
            return (reader.ReadNumber(), isExclusive);
        }
    }

    private RangeMatcher Between(
        Field field, (double Number, bool IsExclusive) min, (double Number, bool IsExclusive) max)
    {
        var isEmpty = min is (double.PositiveInfinity, true) || max is (double.NegativeInfinity, true);
        return RangeMatcher.Between(
            _context,
            field,
            isEmpty ? double.NaN : min.IsExclusive ? Math.BitIncrement(min.Number) : min.Number,
            max.IsExclusive ? Math.BitDecrement(max.Number) : max.Number);
    }

    private RangeMatcher ParseCircle(Field field)
    {
        var start = _cursor.Position;
        var center = new GeoPoint(reader.ReadNumber(), reader.ReadNumber());
        var radius = reader.ReadNumber();
        var unitMeters = Encoding.UTF8.GetString(reader.ReadValue().Span).ToLowerInvariant() switch
        {
            "m" => 1,
            "km" => 1_000,
            "ft" => 0.3048,
            "mi" => 1_609.34,
            _ => throw _cursor.Fail("expected m, km, ft or mi as the unit", start),
        };
        var diameter = 2 * radius * unitMeters;
        return center.IsValid && radius >= 0
            ? RangeMatcher.Within(_context, field, new GeoArea(center, diameter, diameter, IsCircle: true))
            : throw _cursor.Fail("expected a valid longitude, latitude and radius", start);
    }
}
