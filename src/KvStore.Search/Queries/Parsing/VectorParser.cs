namespace KvStore.Search;

/// <summary>Parses and runs the parts of a query that search vectors.</summary>
internal sealed class VectorParser(QueryReader reader, VectorCopies copies)
{
    private readonly QueryContext _context = reader.Context;
    private readonly TextCursor _cursor = reader.Cursor;

    /// <summary>Parses <c>[KNN count @field $vector …]</c>, which chooses among the matches before it.</summary>
    public Matcher ParseNearest(Matcher filter)
    {
        _cursor.Expect("[");
        _cursor.Expect("KNN");
        var count = reader.ReadCount();
        var field = reader.ReadField(FieldType.Vector);
        var query = new VectorQuery(field, ReadVector(field))
        {
            Count = count,
            Filter = filter is PostingMatcher { IsAll: true } ? null : filter,
            DistanceName = $"__{field.Name}_score",
        };
        while (!_cursor.TryRead("]"))
        {
            var start = _cursor.Position;
            var name = _cursor.ReadName().ToUpperInvariant();
            if (!TryReadOption(query, name == "AS" ? "YIELD_DISTANCE_AS" : name))
            {
                throw _cursor.Fail($"the option `{Command.Truncate(name)}` is not supported here", start);
            }
        }

        return new ListMatcher(_context.Meter, Run(query), scorer: filter) { IsRanked = true };
    }

    /// <summary>Parses what follows <c>@field:[VECTOR_RANGE</c>.</summary>
    public Matcher ParseRange(Field field)
    {
        var start = _cursor.Position;
        var radius = reader.ReadNumber() is >= 0 and var number ? number : throw _cursor.Fail("negative radius", start);
        var query = new VectorQuery(field, ReadVector(field)) { Radius = radius };
        _cursor.Expect("]");
        return new ListMatcher(_context.Meter, Run(query)) { IsRanked = true };
    }

    private byte[] ReadVector(Field field)
    {
        var bytes = reader.ReadParameter();
        var space = field.Space!;
        return space.Prepare(bytes.Span) ?? throw new CommandException(bytes.Length == space.VectorBytes
            ? "Error parsing vector similarity query: the vector has a number that is not finite"
            : $"Error parsing vector similarity query: query vector blob size ({bytes.Length}) does not match index's "
                + $"expected size ({space.VectorBytes}).");
    }

    private bool TryReadOption(VectorQuery query, string name)
    {
        switch (name)
        {
            case "YIELD_DISTANCE_AS":
                query.DistanceName = Encoding.UTF8.GetString(TextCursor.Unescape(reader.ReadValue()).Span);
                return true;
            case "EF_RUNTIME":
                query.EfRuntime = Math.Max(1, reader.ReadCount());
                return true;
            case "EPSILON" when query.Count is null:
                query.Epsilon = Math.Max(0, reader.ReadNumber());
                return true;
            case "HYBRID_POLICY" when query.Count is not null:
                var policy = reader.ReadValue().Span;
                query.IsExact = Ascii.EqualsIgnoreCase(policy, "ADHOC_BF"u8);
                return query.IsExact || Ascii.EqualsIgnoreCase(policy, "BATCHES"u8);
            default:
                return false;
        }
    }

    // Returns the distances by key, nearest first.
    private Dictionary<ReadOnlyMemory<byte>, double> Run(VectorQuery query)
    {
        reader.ReadAttributes(name => TryReadOption(query, name));
        var distances = new VectorSearch(query, _context.Rows, _context.Meter).Run(copies, _context.Index)
            .ToDictionary(neighbor => neighbor.Key, neighbor => neighbor.Distance, KeyComparer.Instance);
        if (query.DistanceName is { } name
            && (_context.Schema.FieldsByName.ContainsKey(name) || !_context.Distances.TryAdd(name, distances)))
        {
            throw new CommandException($"Property `{Command.Truncate(name)}` already exists in schema or query");
        }

        return distances;
    }
}
