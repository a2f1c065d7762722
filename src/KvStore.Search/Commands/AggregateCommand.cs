namespace KvStore.Search;

/// <summary><c>FT.AGGREGATE index query [step …]</c>, and <c>FT.CURSOR</c>, which reads it in pages.</summary>
internal sealed class AggregateCommand(QueryContext context, QueryOptions options)
{
    private const int MaxSteps = 200; // A row passes through them on one stack.
    private const int DefaultSortLimit = 10;
    private const int DefaultPageSize = 1_000;
    private const int MaxIdleMs = 300_000;
    private const int CursorMemoryDivisor = 4;

    // The steps are set up once the query has been parsed, which needs the options that follow them.
    private readonly List<Action<Pipeline>> _steps = [];
    private bool _addsScores;
    private int? _pageSize; // Null without a cursor.
    private long _maxIdleMs = MaxIdleMs;

    public static Reply Run(Transaction txn, Arguments request)
    {
        var (context, options) = IndexRequest.StartQuery(txn, request);
        var command = new AggregateCommand(context, options);
        for (var reader = new ArgumentReader(request, 3); reader.HasMore;)
        {
            command.Parse(reader.ReadOption(), reader);
            CommandException.ThrowIfOverLimit("ERR there are too many steps", command._steps.Count, MaxSteps, "steps");
        }

        return command.Aggregate(txn, request[2]);
    }

    /// <summary><c>FT.CURSOR READ index id [COUNT count]</c> and <c>FT.CURSOR DEL index id</c></summary>
    public static Reply UseCursor(Transaction txn, Arguments request)
    {
        var caller = ISearchCaller.Require(txn);
        var cursors = SearchEngine.Of(txn).Cursors;
        var isRead = request.GetChoice(1, "READ"u8, "DEL"u8);
        var index = txn.GetIndex(request[2]);
        var id = request.GetInteger(3, "Bad cursor ID");
        var reader = new ArgumentReader(request, 4);
        int? count = isRead && reader.TryRead("COUNT") ? ReadSize(reader) : null;
        if (reader.HasMore)
        {
            throw ArgumentReader.Refuse(reader.ReadKeyword());
        }

        if (cursors.Find(id) is not { } cursor || cursor.IndexId != index.Id || cursor.User != caller.DescribeUser())
        {
            throw new CommandException(isRead ? $"Cursor not found, id: {id}" : "Cursor does not exist");
        }

        if (isRead)
        {
            return ReadPage(txn, id, count > 0 ? cursor with { PageSize = count.Value } : cursor, total: null);
        }

        caller.Defer(txn, () => cursors.Remove(id));
        return Reply.Ok;
    }

    private static int ReadSize(ArgumentReader reader) => (int)Math.Min(reader.ReadInteger(), int.MaxValue);

    private static string ReadProperty(ArgumentReader reader) =>
        reader.ReadText() is var name && name.StartsWith('@') ? name[1..] : name;

    private static Reply ReadPage(Transaction txn, long id, Cursors.Cursor cursor, long? total)
    {
        var cursors = SearchEngine.Of(txn).Cursors;
        var page = cursor.Rows[..Math.Min(cursor.PageSize, cursor.Rows.Count)];
        var rest = cursor with { Rows = cursor.Rows[page.Count..] };
        txn.Budget.Steps += page.Count / 4;

        // As in Redis, only a page that is not full closes the cursor, so a client can delete it after a full one.
        var staysOpen = page.Count == cursor.PageSize;
        Action advance = staysOpen ? () => cursors.Put(id, rest) : () => cursors.Remove(id);
        ISearchCaller.Require(txn).Defer(txn, advance);
        return new[] { CreateReply(total ?? page.Count, page), staysOpen ? id : 0 };
    }

    private static Reply CreateReply(long total, ArraySegment<Reply> rows)
    {
        var maps = rows.Select(
            row => Reply.Map(IndexRequest.Names.ExtraAttributes, row, IndexRequest.Names.Values, Array.Empty<Reply>()));
        return Reply.ByProtocol((Reply[])[total, .. rows], IndexRequest.CreateResultMap(total, [.. maps]));
    }

    private void Parse(string option, ArgumentReader reader)
    {
        switch (option)
        {
            case "LOAD" when reader.TryRead("*"):
                _steps.Add(pipeline => pipeline.LoadAll());
                break;
            case "LOAD":
                var loaded = reader.ReadList();
                _steps.Add(pipeline => AddLoads(pipeline, loaded));
                break;
            case "APPLY":
                var applied = reader.Read();
                var name = reader.TryRead("AS") ? reader.ReadText() : Encoding.UTF8.GetString(applied.Span);
                _steps.Add(pipeline => pipeline.Apply(applied, name));
                break;
            case "FILTER":
                var condition = reader.Read();
                _steps.Add(pipeline => pipeline.Filter(condition));
                break;
            case "GROUPBY":
                ParseGroup(reader);
                break;
            case "SORTBY":
                var keys = ReadSortKeys(reader.ReadList());
                var max = reader.TryRead("MAX") ? ReadSize(reader) : 0;
                _steps.Add(pipeline => pipeline.Sort(keys, max > 0 ? max : null));
                break;
            case "LIMIT":
                var offset = ReadSize(reader);
                var limit = ReadSize(reader);
                _steps.Add(pipeline => pipeline.Limit(offset, limit));
                break;
            case "ADDSCORES":
                _addsScores = true;
                break;
            case "WITHCURSOR":
                _pageSize = DefaultPageSize;
                break;
            case "COUNT" when _pageSize is not null:
                _pageSize = ReadSize(reader) is > 0 and var size ? size : DefaultPageSize;
                break;
            case "MAXIDLE" when _pageSize is not null:
                _maxIdleMs = Math.Min(reader.ReadInteger(min: 1), MaxIdleMs);
                break;
            default:
                options.Parse(option, reader);
                break;
        }
    }

    private static void AddLoads(Pipeline pipeline, ArgumentReader list)
    {
        while (list.HasMore)
        {
            var identifier = ReadProperty(list);
            pipeline.Load(identifier, list.TryRead("AS") ? list.ReadText() : identifier);
        }
    }

    private static List<(string Name, bool IsDescending)> ReadSortKeys(ArgumentReader list)
    {
        var keys = new List<(string, bool)>();
        do
        {
            keys.Add((ReadProperty(list), !list.TryRead("ASC") && list.TryRead("DESC")));
            Pipeline.CheckWidth(keys.Count);
        }
        while (list.HasMore);
        return keys;
    }

    private void ParseGroup(ArgumentReader reader)
    {
        var names = new List<string>();
        for (var list = reader.ReadList(); list.HasMore;)
        {
            names.Add(ReadProperty(list));
        }

        var reducers = new List<(string Function, ArgumentReader Arguments, string Name)>();
        while (reader.TryRead("REDUCE"))
        {
            var function = reader.ReadKeyword();
            var arguments = reader.ReadList();
            var written = Enumerable.Range(0, arguments.RemainingCount).Select(arguments.PeekKeyword);
            var generated = $"__generated_alias{function}{string.Join(',', written.Select(x => x.TrimStart('@')))}";
            var name = reader.TryRead("AS") ? reader.ReadText() : generated.ToLowerInvariant();
            reducers.Add((function, arguments, name));
        }

        Pipeline.CheckWidth(names.Count + reducers.Count);
        _steps.Add(pipeline => pipeline.Group(names, reducers.ConvertAll(reducer => (
            reducer.Name,
            Reducer.Parse(reducer.Function, reducer.Arguments, list => pipeline.FindSortKey(ReadProperty(list)))))));
    }

    private Reply Aggregate(Transaction txn, ReadOnlyMemory<byte> query)
    {
        var engine = SearchEngine.Of(txn);
        var matcher = new QueryParser(context, options, query, engine.Vectors).Parse(_addsScores);
        var pipeline = new Pipeline(context, matcher, options.ReturnsArrays)
        {
            DefaultSortLimit = _pageSize is null ? DefaultSortLimit : int.MaxValue,
        };
        _steps.ForEach(step => step(pipeline));
        var rows = new List<Reply>();
        var bytes = 0L;
        foreach (var row in pipeline.Run())
        {
            var rowBytes = (3 * Meter.ItemBytes) + row.Sum(value => value.Bytes);
            context.Meter.Charge(rowBytes);
            context.Meter.Retain(rowBytes);
            bytes += rowBytes;
            rows.Add(Reply.Map([.. row.Select(value => value.Detach().ToReply())]));
        }

        var total = pipeline.Total ?? rows.Count;
        if (_pageSize is not { } pageSize)
        {
            return CreateReply(total, rows.ToArray());
        }

        var caller = ISearchCaller.Require(txn);
        CommandException.ThrowIfOverLimit(
            "ERR the open cursors would take too much memory",
            rows.Count >= pageSize ? engine.Cursors.Bytes + bytes : 0,
            caller.ClientMemoryBytes / CursorMemoryDivisor);
        var maxIdle = TimeSpan.FromMilliseconds(_maxIdleMs);
        var cursor = new Cursors.Cursor(
            context.Index.Id, caller.DescribeUser(), rows.ToArray(), pageSize, maxIdle, bytes);
        return ReadPage(txn, engine.Cursors.CreateId(), cursor, total);
    }
}
