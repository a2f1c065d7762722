namespace KvStore.Benchmarks;

/// <summary>
/// The workloads of <c>--commands</c>: each family of commands, on a small and on a large input. A request leaves its
/// keys as large as it found them, and never has an empty reply. <see cref="CommandTemplate"/> explains the notation.
/// </summary>
internal static class CommandCatalog
{
    private const int SmallElements = 10;
    private const int LargeTextBytes = 1 << 20;
    private const int BatchElements = 1000;
    private const int MaxScore = 1_000_000;
    private const double ReadTarget = 0.7;
    private const double WriteTarget = 0.5;

    private const string Tracking = "tracking";
    private const string Limiter = "local_n=redis.call('INCR',KEYS[1])_redis.call('PEXPIRE',KEYS[1],3600000)_return_n";
    private const string Json = "return_redis.call('SET',KEYS[1],cjson.encode(cjson.decode('{\"a\":[1,2,3]}')))";

    // Each family's reads, its writes, and how its keys are loaded. Those with the same keys are adjacent.
    private static readonly Family[] Families =
    [
        new("strings", LoadStrings,
            ["GET key:?", "MGET key:? key:? key:? key:? key:?", "EXISTS key:?", "PTTL key:?"],
            ["SET key:? $", "MSET key:? $ key:? $ key:? $ key:? $ key:? $", "SET lock:+ $ NX PX 60000; DEL lock:+"]),
        new("scan", LoadStrings, ["SCAN 0 COUNT 10", "RANDOMKEY", "DBSIZE"], []),
        new(Tracking, LoadStrings, ["CLIENT TRACKING ON; GET key:?"], []),
        new("scripts", LoadStrings,
            ["EVAL_RO return_redis.call('GET',KEYS[1]) 1 key:?"],
            [$"EVAL {Limiter} 1 rate:?", $"EVAL {Json} 1 json:?"]),
        new("values", LoadText, ["GET @text", "GETRANGE @text 5 14"], ["SET @copy $$", "SETRANGE @text % x"]),
        new("bitmaps", LoadText,
            ["GETBIT @text %", "BITCOUNT @text"],
            ["SETBIT @text % 1; SETBIT @text % 0", "BITFIELD @text INCRBY u8 % 1", "BITOP OR @bits @text @text"]),
        new("counters", Load: null, [], ["INCR counter:?", "INCRBYFLOAT total:? 0.5", "INCREX hits:? EX 3600"]),
        new("hashes", Batches("HSET", "hash", 2, (request, name) => name(request).RandomValue(ElementBytes)),
            ["HGET @hash member:?", "HRANDFIELD @hash", "HSCAN @hash 0 COUNT 10", "HTTL @hash FIELDS 1 member:?"],
            [
                "HSET @hash member:? $", "HSET @hash new:+ $; HDEL @hash new:+",
                "HEXPIRE @hash 86400 FIELDS 1 member:?", "HSETEX @hash EX 86400 FIELDS 1 member:? $",
            ]),
        new("lists", Batches("RPUSH", "list", 1, (request, _) => request.RandomValue(ElementBytes)),
            ["LRANGE @list 0 9", "LINDEX @list ?"],
            [
                "LSET @list ? $", "LPUSH @list $; RPOP @list", "LPUSH @list $; BRPOP @list 1",
                "LMOVE @list @list RIGHT LEFT",
            ]),
        new("sets", Batches("SADD", "set", 1, (request, name) => name(request)),
            ["SISMEMBER @set member:?", "SRANDMEMBER @set", "SSCAN @set 0 COUNT 10"],
            ["SADD @set new:+; SREM @set new:+"]),
        new("sorted-sets", Batches("ZADD", "zset", 2, (request, name) => name(request.Number(NextScore(request)))),
            ["ZSCORE @zset member:?", "ZRANK @zset member:?", "ZRANGE @zset 0 9 WITHSCORES", "ZCOUNT @zset ? +inf"],
            ["ZADD @zset ? member:?", "ZINCRBY @zset 1 member:?", "ZADD @zset -1 new:+; ZPOPMIN @zset"]),
        new("geo", Batches("GEOADD", "geo", 3, (request, name) => name(CommandTemplate.WritePosition(request))),
            ["GEODIST @geo member:? member:?", "GEOSEARCH @geo FROMMEMBER member:? BYRADIUS 10 km ASC"],
            ["GEOADD @geo ?,? member:?"]),
        new("streams", LoadStream,
            ["XRANGE @stream - + COUNT 10", "XREVRANGE @stream + - COUNT 1"],
            [
                "XADD @stream MAXLEN # * event $",
                "XADD @stream MAXLEN # * event $; XREADGROUP GROUP workers worker COUNT 1 NOACK STREAMS @stream >",
            ]),
        new("json", LoadDocument,
            ["JSON.GET @json", "JSON.GET @json $.last"],
            ["JSON.SET @saved . {}", "JSON.NUMINCRBY @json $.last 1"]),
        new("hyperloglog", Batches("PFADD", "visitors", 1, (request, name) => name(request)),
            ["PFCOUNT @visitors"],
            ["PFMERGE @union @visitors", "PFADD @visitors new:+"]),
        new("transactions", Load: null,
            [],
            ["MULTI; INCR first:?; INCR second:?; EXEC", "WATCH seen:+; MULTI; INCR first:?; EXEC"]),
        new("functions", LoadLibrary, [], ["FCALL limit 1 rate:?"]),
        new("pubsub", Load: null, [], ["PUBLISH @news $$"]),
    ];

    private delegate RequestWriter ElementWriter(RequestWriter request, Func<RequestWriter, RequestWriter> name);

    private static int ElementBytes => CommandTemplate.ElementBytes;

    /// <summary>Returns the workloads. Their ID is the family, and each small one precedes its large one.</summary>
    /// <param name="largeElements">The size of the large collections, and the number of large string keys.</param>
    public static List<Workload> Create(int largeElements)
    {
        InputSize[] sizes = [new("small", SmallElements, ElementBytes), new("large", largeElements, LargeTextBytes)];
        var data = (
            from load in Families.Select(family => family.Load).OfType<Func<InputSize, DataSet>>().Distinct()
            from size in sizes
            select ((load, size), load(size))).ToDictionary();
        return
        [
            .. from family in Families
               from template in family.Reads.Concat(family.Writes)
               let isWrite = family.Writes.Contains(template)
               from size in sizes
               let title = $"{Describe(template)}, {size.Name}"
               select new Workload(family.Name, title, CommandTemplate.Compile(template, size, isWrite))
               {
                   Data = family.Load is null ? null : data[(family.Load, size)],
                   HasWrites = isWrite,
                   Target = isWrite ? WriteTarget : ReadTarget,
               },
        ];
    }

    /// <summary>Returns whether a workload can share its connections with the others.</summary>
    public static bool CanBeMixed(Workload workload) => workload is { Kind: WorkloadKind.Commands, Id: not Tracking };

    // The names of the commands, and a hint where two workloads have the same.
    private static string Describe(string template) =>
        string.Join(" + ", template.Split("; ").Select(command => command.Split(' ')[0]))
        + (template.Contains("cjson", StringComparison.Ordinal) ? " with cjson"
            : template is "GET @text" or "SET @copy $$" or "JSON.GET @json" ? " of a whole value"
            : "");

    private static Func<InputSize, DataSet> Batches(string command, string? key, int arity, ElementWriter write) =>
        size => new DataSet((size.Elements + BatchElements - 1) / BatchElements, (request, batch) =>
        {
            var first = batch * BatchElements;
            var count = Math.Min(BatchElements, size.Elements - first);
            request.WriteCommand(command, (arity * count) + (key is null ? 0 : 1));
            if (key is not null)
            {
                request.Text($"{key}:{size.Name}");
            }

            var prefix = $"{(key is null ? "key" : "member")}:{size.Name}";
            foreach (var number in Enumerable.Range(first, count))
            {
                write(request, request => request.Name(prefix, number));
            }
        });

    private static int NextScore(RequestWriter request) => request.Random.Next(MaxScore);

    private static DataSet LoadStrings(InputSize size) =>
        Batches("MSET", key: null, 2, (request, name) => name(request).RandomValue(ElementBytes))(size);

    private static DataSet LoadText(InputSize size) => Once("SET @text $$", size);

    private static DataSet LoadDocument(InputSize size) => Once("JSON.SET @json . {}", size);

    private static DataSet LoadLibrary(InputSize size) => new(1, (request, _) => request
        .WriteCommand("FUNCTION", 3).Text("LOAD").Text("REPLACE")
        .Text($"#!lua name=bench\nredis.register_function('limit', function(KEYS) {Limiter.Replace('_', ' ')} end)"));

    private static DataSet LoadStream(InputSize size)
    {
        var add = CommandTemplate.Compile("XADD @stream * event $", size, isWrite: true);
        var pipeline = Math.Min(BatchElements, size.Elements);
        return new DataSet(size.Elements / pipeline, WritePipeline, Once("XGROUP CREATE @stream workers 0", size));

        void WritePipeline(RequestWriter request, int batch)
        {
            for (var index = 0; index < pipeline; index++)
            {
                add(request);
            }
        }
    }

    private static DataSet Once(string template, InputSize size) =>
        new(1, (request, _) => CommandTemplate.Compile(template, size, isWrite: true)(request));

    private sealed record Family(string Name, Func<InputSize, DataSet>? Load, string[] Reads, string[] Writes);
}
