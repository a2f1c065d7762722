using System.Buffers;
using System.Net.Sockets;
using KvStore.Commands;
using KvStore.Node.Redis;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Tests.Redis;

namespace KvStore.SystemTests.Comparison;

/// <summary>Sends the same random requests to a Redis server and to KvStore, and compares their effects.</summary>
/// <remarks>Those are the reply, the keyspace events, and whether a watched key counts as changed.</remarks>
internal sealed class ServerComparison : IDisposable
{
    private const int StepsPerSeed = 60;
    private const int MaxPrintedWordLength = 100;
    private const string EndMarker = "the end of the replies";

    // This lacks "expired", which Redis also publishes when a read finds an expired key.
    private const string KeyspaceEvents = "ESg$lshztnoc";

    // These change a setting, can allocate without bound, depend on the process, or treat invalid input differently.
    private static readonly string[] ExcludedLuaFunctions =
    [
        "string.rep", "table.insert", "string.dump",
        "struct.size", "tostring", "next", "pcall", "xpcall", "error", "getmetatable", "load", "loadstring",
        "math.random", "math.randomseed", "math.frexp", "os.clock", "collectgarbage", "gcinfo",
        "cjson.new",
        "cjson.encode_keep_buffer",
        "cjson.encode_invalid_numbers",
        "cjson.encode_max_depth",
        "cjson.encode_number_precision",
        "cjson.encode_sparse_array",
        "cjson.decode_max_depth",
        "cjson.decode_invalid_numbers",
        "cjson.decode_array_with_array_mt",
    ];

    private readonly TcpClient _client;
    private readonly BufferedStream _stream;
    private readonly RandomRequests _generator;
    private readonly RedisEventRecorder _events;

    public ServerComparison(int port)
    {
        _client = new TcpClient("127.0.0.1", port);
        _stream = new BufferedStream(_client.GetStream());
        _events = new RedisEventRecorder(port);
        var docs = Execute("COMMAND", "DOCS");
        var functions = Execute("EVAL", RandomScripts.ListFunctions, "0").Items
            .Select(name => name.Text!)
            .Where(name => !ExcludedLuaFunctions.Contains(name))
            .Where(name => name.Split('.')[0] is not ("redis" or "coroutine" or "__redis__err__handler"));
        _generator = new RandomRequests(docs, [.. functions]);
    }

    /// <summary>The number of replies compared so far.</summary>
    public long ComparedCount { get; private set; }

    /// <summary>Compares the replies of one seed.</summary>
    /// <returns>
    /// A minimized sequence of requests with both replies to the last one; null if all replies match.
    /// </returns>
    public string? Compare(int seed)
    {
        var requests = _generator.Generate(seed, StepsPerSeed);
        var isResp3 = seed % 2 == 1;
        var events = seed % 4 < 2 ? KeyspaceEvents : "";
        if (FindDifference(requests) is not { } last)
        {
            return null;
        }

        // Shrink the failing sequence by removing ever smaller runs of steps.
        requests = requests[..(last + 1)];
        for (var size = requests.Count / 2; size > 0; size /= 2)
        {
            for (var index = 0; index + size < requests.Count;)
            {
                List<string[][]> fewer = [.. requests[..index], .. requests[(index + size)..]];
                if (FindDifference(fewer) is { } differingStep)
                {
                    requests = fewer[..(differingStep + 1)];
                }
                else
                {
                    index += size;
                }
            }
        }

        // A difference that does not reproduce was caused by timing, such as a clock tick between two commands.
        // Redis's clock ticks every time if the commands are slow, so KvStore's must also have had the chance.
        var isReproducible = Enumerable.Range(0, 5).All(_ => FindDifference(requests) is not null)
            && FindDifference(requests, msPerStep: 1) is not null;
        return isReproducible && !KnownDifferences.SearchesNonGeoScores(requests.SelectMany(step => step))
            ? Describe()
            : null;

        int? FindDifference(List<string[][]> steps, int msPerStep = 0)
        {
            if (RunOnRedis(steps, isResp3, events) is not { } expected)
            {
                return null;
            }

            var actual = RunOnKvStore(steps, isResp3, events, msPerStep);
            var compactSteps = steps.TakeWhile(step => !KnownDifferences.HasLongElement(step)).Count();
            var index = Enumerable.Range(0, steps.Count).FirstOrDefault(
                i => Normalize(steps[i], expected[i], i < compactSteps)
                    != Normalize(steps[i], actual[i], i < compactSteps),
                -1);
            var stepsSoFar = steps[..(index + 1)];
            var isKnown = stepsSoFar.Zip(actual, KnownDifferences.HitsLimit).Contains(true)
                || stepsSoFar.Zip(expected, KnownDifferences.HasRoundingDifference).Contains(true);
            return index < 0 || isKnown ? null : index;
        }

        string Describe()
        {
            var expected = RunOnRedis(requests, isResp3, events)![^1];
            var actual = RunOnKvStore(requests, isResp3, events, msPerStep: 0)[^1];
            var lines = requests.Select(step =>
                string.Join(" ; ", step.Select(request => string.Join(' ', request.Select(Quote)))));
            return $"""
                Seed {seed}, {(isResp3 ? "RESP3" : "RESP2")}:
                  {string.Join(Environment.NewLine + "  ", lines)}
                    Redis:   {expected} {DescribeEffects(requests[^1], expected)}
                    KvStore: {actual} {DescribeEffects(requests[^1], actual)}
                """;
        }
    }

    public void Dispose()
    {
        _client.Dispose();
        _events.Dispose();
    }

    // Blocking commands run in a transaction, where they do not block.
    private static bool RunsInTransaction(string[][] step) =>
        step.Length > 1 || BuiltInCommands.Table.Find(Encoding.ASCII.GetBytes(step[0][0])) is BlockingCommand;

    private static string Normalize(string[][] step, ServerReply reply, bool hasListpacks)
    {
        var replies = RunsInTransaction(step) && reply.Items.Count == step.Length ? reply.Items : [reply];
        var normalized = step.Zip(replies, (request, item) => KnownDifferences.Normalize(request, item, hasListpacks));
        return string.Join(' ', normalized.Append(DescribeEffects(step, reply)));
    }

    private static string DescribeEffects(string[][] step, ServerReply reply) =>
        reply.Events + (reply.AbortsWatch && !KnownDifferences.DiffersInWatch(step[0]) ? " (aborts WATCH)" : "");

    // A key that stays missing counts as changed if a key with a similar hash is created.
    private static bool HasChanged(WatchedKey watched, Transaction txn)
    {
        txn.Select(watched.Key.Database);
        return (watched.Existed || txn.Read(watched.Key.Key.Span).Value is not null)
            && watched.HasChanged(txn);
    }

    // Any argument can be a key. A transaction would end the watch before it could be checked.
    private static string[] GetWatchedKeys(string[][] step) => RunsInTransaction(step) ? [] : step[0][1..];

    private static string Quote(string word)
    {
        if (word.Length > MaxPrintedWordLength && word.All(character => character == word[0]))
        {
            return $"<{word[0]} × {word.Length}>";
        }

        return word.Length > 0 && word.All(static character => character is > ' ' and <= '~' and not '"')
            ? word
            : $"\"{PrintableText.Escape(RandomKeyspace.ToBytes([word])[0])}\"";
    }

    private static List<ServerReply> RunOnKvStore(List<string[][]> steps, bool isResp3, string events, int msPerStep)
    {
        using var store = new CommandHarness { NowMs = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds() };
        store.SetKeyspaceEvents(events);
        return steps.ConvertAll(step =>
        {
            store.NowMs += msPerStep;
            var output = new ArrayBufferWriter<byte>();
            var requests = Array.ConvertAll(step, RandomKeyspace.ToBytes);
            var before = store.BeginTransaction();
            var watched = Array.ConvertAll(
                RandomKeyspace.ToBytes(GetWatchedKeys(step)), key => new WatchedKey(new(before.Database, key)));
            Array.ForEach(watched, key => key.Capture(before));
            (RunsInTransaction(step) ? store.ExecuteTransaction(requests) : store.Execute(requests[0]))
                .WriteTo(output, isResp3);
            return ServerReply.Read(new MemoryStream(output.WrittenSpan.ToArray())) with
            {
                Events = store.DequeueEvents(),
                AbortsWatch = watched.Any(key => HasChanged(key, store.BeginTransaction())),
            };
        });
    }

    private ServerReply Execute(params string[] request)
    {
        _stream.Write(RequestReaderTests.Encode(request));
        _stream.Flush();
        return ServerReply.Read(_stream);
    }

    // Returns null if Redis replied twice to a request, because replies can then no longer be matched to requests.
    private List<ServerReply>? RunOnRedis(List<string[][]> steps, bool isResp3, string events)
    {
        Execute("FLUSHALL");
        Execute("SELECT", "0");
        Execute("HELLO", isResp3 ? "3" : "2");
        Execute("CONFIG", "SET", "notify-keyspace-events", events);
        foreach (var step in steps)
        {
            string[][] requests = !RunsInTransaction(step) ? step : [["MULTI"], .. step, ["EXEC"]];
            string[] watch = GetWatchedKeys(step) is { Length: > 0 } keys ? ["WATCH", .. keys] : ["UNWATCH"];
            string[][] sent = [watch, .. requests, ["MULTI"], ["EXEC"], RedisEventRecorder.Separator];
            Array.ForEach(sent, request => _stream.Write(RequestReaderTests.Encode(RandomKeyspace.ToBytes(request))));
        }

        _stream.Write(RequestReaderTests.Encode(["ECHO", EndMarker]));
        _stream.Flush();
        var replies = steps.ConvertAll(step =>
        {
            // Skip the replies to WATCH, to MULTI and to each queued command.
            ServerReply.Read(_stream);
            for (var i = 0; RunsInTransaction(step) && i <= step.Length; i++)
            {
                ServerReply.Read(_stream);
            }

            var reply = ServerReply.Read(_stream);
            ServerReply.Read(_stream); // The reply to the MULTI that checks the watch.
            var abortsWatch = ServerReply.Read(_stream) is { Kind: '_' } or { Kind: '*', Text: null };
            ServerReply.Read(_stream); // The reply to the separator.
            return reply with { Events = _events.ReadGroup(), AbortsWatch = abortsWatch };
        });
        while (ServerReply.Read(_stream).Text != EndMarker)
        {
            replies = null;
        }

        ComparedCount += replies?.Count ?? 0;
        return replies;
    }
}
