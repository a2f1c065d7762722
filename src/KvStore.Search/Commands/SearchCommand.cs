namespace KvStore.Search;

/// <summary><c>FT.SEARCH index query [option …]</c></summary>
internal sealed class SearchCommand(QueryContext context, QueryOptions options)
{
    private const int DefaultLimit = 10;

    private List<(ReadOnlyMemory<byte> Identifier, ReadOnlyMemory<byte> Name)>? _returned; // Null for all fields.
    private bool _hasContent = true;
    private bool _hasScores;
    private bool _hasSortKeys;
    private bool _isCounted = true;
    private string? _sortBy;
    private bool _isDescending;
    private int _offset;
    private int _limit = DefaultLimit;

    public static Reply Run(Transaction txn, Arguments request)
    {
        var (context, options) = IndexRequest.StartQuery(txn, request);
        var command = new SearchCommand(context, options);
        for (var reader = new ArgumentReader(request, 3); reader.HasMore;)
        {
            command.Parse(reader.ReadOption(), reader);
        }

        return command.Search(request[2], SearchEngine.Of(txn).Vectors);
    }

    private void Parse(string option, ArgumentReader reader)
    {
        switch (option)
        {
            case "NOCONTENT":
                _hasContent = false;
                break;
            case "WITHSCORES":
                _hasScores = true;
                break;
            case "WITHSORTKEYS":
                _hasSortKeys = true;
                break;
            case "WITHCOUNT" or "WITHOUTCOUNT":
                _isCounted = option == "WITHCOUNT";
                break;
            case "LIMIT":
                _offset = (int)Math.Min(reader.ReadInteger(), int.MaxValue / 2);
                _limit = (int)Math.Min(reader.ReadInteger(), int.MaxValue / 2);
                break;
            case "SORTBY":
                _sortBy = reader.ReadText().TrimStart('@');
                _isDescending = !reader.TryRead("ASC") && reader.TryRead("DESC");
                break;
            case "RETURN":
                _returned = [];
                for (var list = reader.ReadList(); list.HasMore;)
                {
                    var identifier = list.Read();
                    _returned.Add((identifier, list.TryRead("AS") ? list.Read() : identifier));
                }

                _hasContent &= _returned.Count > 0;
                break;
            case "FILTER":
                AddRange(reader, FieldType.Numeric, count: 2);
                break;
            case "GEOFILTER":
                AddRange(reader, FieldType.Geo, count: 4);
                break;
            default:
                options.Parse(option, reader);
                break;
        }
    }

    // The arguments are those of @field:[…] in a query.
    private void AddRange(ArgumentReader reader, FieldType type, int count)
    {
        var field = options.GetField(reader.Read(), type);
        var text = string.Join(' ', Enumerable.Range(0, count).Select(_ => reader.ReadText())) + "]";
        var parser = new FilterParser(new QueryReader(context, options, Encoding.UTF8.GetBytes(text)));
        options.Filters.Add(parser.ParseRange(field));
    }

    private Reply Search(ReadOnlyMemory<byte> query, VectorCopies copies)
    {
        var matcher = new QueryParser(context, options, query, copies).Parse(
            needsScores: _hasScores || (_sortBy is null && _limit > 0));
        var ranking = new Ranking(context, matcher)
        {
            SortBy = _sortBy,
            IsDescending = _isDescending,
            IsCounted = _isCounted,
        };
        var (total, hits) = ranking.FindFirst(_limit == 0 ? 0 : _offset + _limit);
        var columns = _hasContent && (_returned is not null || _sortBy is not null || context.Distances.Count > 0)
            ? CreateColumns()
            : [];
        var maps = new Reply[Math.Max(0, hits.Count - _offset)];
        var width = 1 + (_hasScores ? 1 : 0) + (_hasSortKeys ? 1 : 0) + (_hasContent ? 1 : 0);
        var flat = new Reply[1 + (width * maps.Length)];
        flat[0] = total;
        for (var i = 0; i < maps.Length; i++)
        {
            if (_hasContent && i % KeySource.MaxPrefetchCount == 0)
            {
                Prefetch(hits, _offset + i);
            }

            // RESP2 has the values of each map in a row, but for the last.
            var map = Describe(hits[_offset + i], columns, width);
            maps[i] = Reply.Map(map);
            for (var j = 0; j < width; j++)
            {
                flat[1 + (i * width) + j] = map[(2 * j) + 1];
            }
        }

        return Reply.ByProtocol(flat, IndexRequest.CreateResultMap(total, maps));
    }

    // Reading a document mostly waits for main memory, and the waits for several can overlap.
    private void Prefetch(List<Ranking.Hit> hits, int start)
    {
        var keys = new ReadOnlyMemory<byte>[Math.Min(hits.Count - start, KeySource.MaxPrefetchCount)];
        for (var i = 0; i < keys.Length; i++)
        {
            keys[i] = hits[start + i].Key;
        }

        context.Meter.Transaction.Source.PrefetchCollections(context.Index.Namespace, keys);
    }

    private Reply[] Describe(in Ranking.Hit hit, List<Column> columns, int width)
    {
        var map = new Reply[2 * (width + 1)];
        var length = 0;
        Add(IndexRequest.Names.Id, hit.Key);
        if (_hasScores)
        {
            Add(IndexRequest.Names.Score, Reply.Double(Score.Format(context.Schema.Score * hit.Score)));
        }

        if (_hasSortKeys)
        {
            Add(IndexRequest.Names.SortKey, FormatSortKey(hit.SortValue));
        }

        if (_hasContent)
        {
            var fields = _returned is null && columns.Count == 0 ? ReadWhole(hit.Key) : ReadFields(hit.Key, columns);
            context.Meter.Retain(Meter.ItemBytes + fields.EstimateMemoryBytes());
            Add(IndexRequest.Names.ExtraAttributes, fields);
        }

        Add(IndexRequest.Names.Values, Array.Empty<Reply>());
        return map;

        void Add(in Reply name, in Reply value)
        {
            map[length++] = name;
            map[length++] = value;
        }
    }

    private static Reply FormatSortKey(PropertyValue value) => value.HasValue
        ? (byte[])[value.Kind == PropertyKind.Number ? (byte)'#' : (byte)'$', .. value.Text.Span]
        : Reply.Null;

    // Without RETURN, the distances and the field that is sorted by precede the document.
    private List<Column> CreateColumns()
    {
        var returned = _returned ??
        [
            .. context.Distances.Keys.Append(_sortBy).OfType<string>().Distinct()
                .Select(name => (ReadOnlyMemory<byte>)Encoding.UTF8.GetBytes(name))
                .Select(name => (name, name)),
        ];
        return [.. returned.DistinctBy(item => item.Name, KeyComparer.Instance).Select(item =>
        {
            var name = Encoding.UTF8.GetString(item.Identifier.Span);
            return context.Distances.ContainsKey(name)
                ? new Column(item.Name, Source: null, name)
                : new Column(
                    item.Name,
                    context.Schema.FieldsByName.GetValueOrDefault(name)?.Source
                        ?? FieldSource.Parse(item.Identifier, context.Schema.Type));
        })];
    }

    private Reply ReadWhole(ReadOnlyMemory<byte> key) => context.Read<Reply>(
        key,
        options.ReturnsArrays ? static document => document.ToReply(true) : static document => document.ToReply(false),
        isUse: true);

    private Reply ReadFields(ReadOnlyMemory<byte> key, List<Column> columns)
    {
        var needsDocument = _returned is null || columns.Exists(column => column.Source is not null);
        return Reply.Map(needsDocument ? context.Read(key, Read, isUse: true) : Read(document: null));

        Reply[] Read(Document? document)
        {
            var output = new List<Reply>();
            foreach (var (name, source, distance) in columns)
            {
                var value = source is null
                    ? context.GetDistance(distance!, key)
                    : document!.Read(source, isArray: options.ReturnsArrays);
                context.Meter.Charge(100);
                if (value.Kind != PropertyKind.Missing)
                {
                    output.AddRange(name, value.ToReply());
                }
            }

            foreach (var field in _returned is null ? document!.ReadAll(options.ReturnsArrays) : [])
            {
                if (!columns.Exists(column => column.Name.Span.SequenceEqual(field.Key.Span)))
                {
                    output.AddRange(field.Key, field.Value);
                }
            }

            return [.. output];
        }
    }

    /// <summary>A field of the results, which comes either from the document or from a search for vectors.</summary>
    private sealed record Column(ReadOnlyMemory<byte> Name, FieldSource? Source, string? Distance = null);
}
