namespace KvStore.Benchmarks;

/// <summary>Defines the workloads, their data and their targets.</summary>
internal static class WorkloadCatalog
{
    private const int FewKeys = 10_000;
    private const int Hashes = 1000;
    private const int HashFields = 20;
    private const int Players = 200_000;
    private const int MaxScore = 1_000_000;
    private const int BitmapBytes = 1 << 20;
    private const int ElementBytes = 16;
    private const int PipelineDepth = 16;

    // The size of the requests that load data.
    private const int BatchElements = 1000;
    private const int BatchBytes = 100_000;
    private const int MaxWarmUpKeys = 200_000;

    private const string RateLimiterScript =
        "local count = redis.call('INCR', KEYS[1]) redis.call('PEXPIRE', KEYS[1], ARGV[1]) return count";

    private static readonly DataSet HashData = new(Hashes, (request, hash) =>
    {
        request.WriteCommand("HSET", 1 + (2 * HashFields)).Name("hash", hash);
        Repeat(HashFields, field => request.Name("field", field).RandomValue(ElementBytes));
    });

    private static readonly DataSet SetData = new(1, (request, _) =>
    {
        request.WriteCommand("SADD", 101).Text("set");
        Repeat(100, member => request.Name("member", member));
    });

    private static readonly DataSet ListData = new(1, (request, _) =>
    {
        request.WriteCommand("RPUSH", 101).Text("list");
        Repeat(100, _ => request.RandomValue(ElementBytes));
    });

    private static readonly DataSet StreamData = new(1, (request, _) => Repeat(100, _ => AddEntry(request, "stream")));

    private static readonly DataSet LeaderboardData = new(Players / BatchElements, (request, batch) =>
    {
        request.WriteCommand("ZADD", 1 + (2 * BatchElements)).Text("leaderboard");
        Repeat(BatchElements, index =>
            request.Number(request.Random.Next(MaxScore)).Name("player", (batch * BatchElements) + index));
    });

    private static readonly DataSet BitmapData =
        new(1, (request, _) => request.WriteCommand("SET", 2).Text("bitmap").RandomValue(BitmapBytes));

    /// <summary>The applications that run only if <c>--rows</c> names them, after the other workloads.</summary>
    public static IReadOnlyList<Workload> Applications { get; } =
    [
        new("sidekiq", "Sidekiq, jobs", WorkloadKind.Application, ScriptRound.RunSidekiqAsync),
        new("celery", "Celery, tasks with results", WorkloadKind.Application, ScriptRound.RunCeleryAsync),
        new("output-cache", "ASP.NET Core output cache", WorkloadKind.Application, OutputCacheRound.RunAsync),
    ];

    /// <summary>Returns the BullMQ workloads.</summary>
    /// <param name="nodeModules">The directory that has the packages <c>bullmq</c> and <c>ioredis</c>.</param>
    public static Workload[] CreateBullMq(string nodeModules)
    {
        return
        [
            new("bullmq-add", "BullMQ, jobs added", WorkloadKind.Application, Run("add")) { Target = 0.85 },
            new("bullmq", "BullMQ, jobs processed", WorkloadKind.Application, Run("process")) { Target = 0.75 },
            new("bullmq-together", "BullMQ, both at once", WorkloadKind.Application, Run("together")) { Target = 0.8 },
        ];

        RoundRunner Run(string mode) => (round, cancellationToken) =>
            ScriptRound.RunBullMqAsync(round.System.EndPoint.Port, mode, nodeModules, cancellationToken);
    }

    /// <summary>Returns the other workloads, in the order in which they run.</summary>
    /// <param name="keys">The number of string keys.</param>
    /// <param name="valueBytes">The size of each string value.</param>
    public static List<Workload> Create(int keys, int valueBytes)
    {
        var strings = CreateStringData(keys, valueBytes);
        var fewStrings = CreateStringData(FewKeys, valueBytes);
        var zipfian = new Lazy<ZipfianDistribution>(() => new ZipfianDistribution(keys));
        return
        [
            Read("get", $"GET, {keys:N0} keys", strings, request => Get(request, keys)),
            Read("get-pipeline", "GET, pipelines of 16", strings, request => Get(request, keys))
                with { PipelineDepth = PipelineDepth, Target = 0.8 },
            Read("mget", "MGET of 10", strings, MultiGet) with { Target = 0.9 },
            .. CreateCollectionReads(),
            .. CreateUpdates(),
            .. CreateDocumentWorkloads(),
            new("set-pipeline", "SET, pipelines of 16", request => Set(request, keys))
            {
                Data = strings,
                HasWrites = true,
                PipelineDepth = PipelineDepth,
                Target = 0.8,
                TargetWithWait = 1.3,
            },
            new("publish", "PUBLISH", request => request.Command("PUBLISH", 2).Text("news").RandomValue(valueBytes))
            {
                Target = 0.9,
            },
            new("set-10k", "SET, 10,000 keys", request => Set(request, FewKeys)) { HasWrites = true },
            new("get-10k", "GET, 10,000 keys", request => Get(request, FewKeys)) { Data = fewStrings },
            Ycsb("ycsb-a", "YCSB A, 50% writes", writeFraction: 0.5),
            Ycsb("ycsb-b", "YCSB B, 5% writes", writeFraction: 0.05),
        ];

        static void Get(RequestWriter request, int count) => request.Command("GET", 1).RandomName("key", count);

        void Set(RequestWriter request, int count) =>
            request.WriteCommand("SET", 2).RandomName("key", count).RandomValue(valueBytes);

        void MultiGet(RequestWriter request)
        {
            request.Command("MGET", 10);
            Repeat(10, _ => request.RandomName("key", keys));
        }

        Workload Ycsb(string id, string title, double writeFraction) =>
            new(id, title, request => GetOrSet(request, writeFraction)) { Data = strings, HasWrites = true };

        void GetOrSet(RequestWriter request, double writeFraction)
        {
            var key = zipfian.Value.Next(request.Random);
            if (request.Random.NextDouble() < writeFraction)
            {
                request.WriteCommand("SET", 2).Name("key", key).RandomValue(valueBytes);
            }
            else
            {
                request.Command("GET", 1).Name("key", key);
            }
        }
    }

    private static Workload[] CreateCollectionReads() =>
    [
        Read("hgetall", "HGETALL, 20 fields", HashData, request =>
            request.Command("HGETALL", 1).RandomName("hash", Hashes)),
        Read("smembers", "SMEMBERS, 100", SetData, request =>
            request.Command("SMEMBERS", 1).Text("set")),
        Read("lrange", "LRANGE, 100", ListData, request =>
            request.Command("LRANGE", 3).Text("list").Number(0).Number(99)),
        Read("zrange", "ZRANGE, top 10", LeaderboardData, request =>
            request.Command("ZRANGE", 5).Text("leaderboard").Number(0).Number(9).Text("REV").Text("WITHSCORES")),
        Read("xrange", "XRANGE, 50", StreamData, request =>
            request.Command("XRANGE", 5).Text("stream").Text("-").Text("+").Text("COUNT").Number(50)),
        Read("zrank", "ZRANK, 200,000 members", LeaderboardData, request =>
            request.Command("ZRANK", 2).Text("leaderboard").RandomName("player", Players)),
        Read("zcount", "ZCOUNT, 200,000 members", LeaderboardData, request =>
            request.Command("ZCOUNT", 3).Text("leaderboard").Number(request.Random.Next(MaxScore)).Text("+inf")),
    ];

    private static Workload[] CreateUpdates() =>
    [
        Update("incr", "INCR, one key", data: null, request =>
            request.WriteCommand("INCR", 1).Text("counter")),
        Update("hset", "HSET", HashData, request =>
            request.WriteCommand("HSET", 3)
                .RandomName("hash", Hashes).RandomName("field", HashFields).RandomValue(ElementBytes)),
        Update("incr-pipeline", "INCR, pipelines of 16", data: null, request =>
            request.WriteCommand("INCR", 1).RandomName("counter", FewKeys)) with { PipelineDepth = PipelineDepth },
        Update("hincrby", "HINCRBY", data: null, request =>
            request.WriteCommand("HINCRBY", 3).RandomName("totals", Hashes).RandomName("field", HashFields).Number(1)),
        Update("sadd", "SADD", data: null, request =>
            request.WriteCommand("SADD", 2).RandomName("tags", Hashes).RandomName("tag", int.MaxValue)),
        Update("lpush", "LPUSH, one key", data: null, request =>
            request.WriteCommand("LPUSH", 2).Text("queue").RandomValue(ElementBytes)),
        Update("xadd", "XADD, one key", data: null, request => AddEntry(request, "events")),
        Update("zincrby", "ZINCRBY, one set", LeaderboardData, request =>
            request.WriteCommand("ZINCRBY", 3).Text("leaderboard").Number(1).RandomName("player", Players)),
        Update("eval", "EVAL, rate limiter", data: null, request =>
            request.WriteCommand("EVAL", 4)
                .Text(RateLimiterScript).Number(1).RandomName("rate", FewKeys).Number(3_600_000)),
        Update("pfadd", "PFADD", data: null, request =>
            request.WriteCommand("PFADD", 2).Text("visitors").RandomName("visitor", int.MaxValue))
            with { Target = 0.6, TargetWithWait = null },
        Update("bitfield", "BITFIELD INCRBY, 1 MB", BitmapData, request =>
            request.WriteCommand("BITFIELD", 5)
                .Text("bitmap").Text("INCRBY").Text("u8").Number(8 * request.Random.Next(BitmapBytes)).Number(1)),
    ];

    // Redis is often packaged without JSON, so these come with the same work on strings and hashes.
    private static Workload[] CreateDocumentWorkloads()
    {
        var small = CommandTemplate.CreateDocument(bytes: 1_000);
        var large = CommandTemplate.CreateDocument(bytes: 1 << 20);
        var texts = new DataSet(Hashes, (request, key) => request.WriteCommand("SET", 2).Name("text", key).Text(small));
        var documents = new DataSet(Hashes, (request, key) =>
            request.WriteCommand("JSON.SET", 3).Name("json", key).Text("$").Text(small));
        var largeDocument = new DataSet(1, (request, _) =>
            request.WriteCommand("JSON.SET", 3).Text("catalog").Text("$").Text(large));
        return
        [
            Read("get-1k", "GET, 1 kB", texts, request => request.Command("GET", 1).RandomName("text", Hashes)),
            ReadDocument("json-get", "JSON.GET, 1 kB", "$"),
            Read("hget", "HGET", HashData, request =>
                request.Command("HGET", 2).RandomName("hash", Hashes).RandomName("field", HashFields)),
            ReadDocument("json-field", "JSON.GET, one field", "$.last"),
            Read("json-large", "JSON.GET, one field of 1 MiB", largeDocument, request =>
                request.Command("JSON.GET", 2).Text("catalog").Text("$.last")),
            Update("set-1k", "SET, 1 kB", texts, request =>
                request.WriteCommand("SET", 2).RandomName("text", Hashes).Text(small)),
            Update("json-set", "JSON.SET, 1 kB", documents, request =>
                request.WriteCommand("JSON.SET", 3).RandomName("json", Hashes).Text("$").Text(small)),
            Update("json-incr", "JSON.NUMINCRBY", documents, request =>
                request.WriteCommand("JSON.NUMINCRBY", 3).RandomName("json", Hashes).Text("$.last").Number(1)),
        ];

        Workload ReadDocument(string id, string title, string path) => Read(id, title, documents, request =>
            request.Command("JSON.GET", 2).RandomName("json", Hashes).Text(path));
    }

    private static Workload Read(string id, string title, DataSet data, Action<RequestWriter> writeRequest) =>
        new(id, title, writeRequest) { Data = data, Target = 1.0 };

    private static Workload Update(string id, string title, DataSet? data, Action<RequestWriter> writeRequest) =>
        new(id, title, writeRequest) { Data = data, HasWrites = true, Target = 0.8, TargetWithWait = 1.3 };

    /// <summary>Returns a data set of strings with random values.</summary>
    public static DataSet CreateStringData(int keys, int valueBytes)
    {
        var batchKeys = Math.Clamp(BatchBytes / valueBytes, 1, BatchElements);
        var warmUp = new DataSet(CountBatches(Math.Min(keys, MaxWarmUpKeys)), (request, batch) =>
        {
            request.WriteCommand("MGET", CountKeys(batch));
            Repeat(CountKeys(batch), index => request.Name("key", (batch * batchKeys) + index));
        });
        return new DataSet(CountBatches(keys), WriteBatch, warmUp);

        int CountBatches(int keyCount) => (keyCount + batchKeys - 1) / batchKeys;

        int CountKeys(int batch) => Math.Min(batchKeys, keys - (batch * batchKeys));

        void WriteBatch(RequestWriter request, int batch)
        {
            request.WriteCommand("MSET", 2 * CountKeys(batch));
            Repeat(CountKeys(batch), index => request.Name("key", (batch * batchKeys) + index).RandomValue(valueBytes));
        }
    }

    private static void AddEntry(RequestWriter request, string stream) =>
        request.WriteCommand("XADD", 4).Text(stream).Text("*").Text("event").RandomValue(ElementBytes);

    private static void Repeat(int count, Action<int> action)
    {
        for (var index = 0; index < count; index++)
        {
            action(index);
        }
    }
}
