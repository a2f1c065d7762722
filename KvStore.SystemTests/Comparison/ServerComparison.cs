using System.Buffers;
using System.Net.Sockets;
using KvStore.Node.Redis.Connection;
using KvStore.Node.Redis.Metadata;
using KvStore.Tests.Redis;

namespace KvStore.SystemTests.Comparison;

/// <summary>Sends the same random requests to a Redis server and to the store, and compares the replies.</summary>
internal sealed class ServerComparison : IDisposable
{
    private const int Requests = 60;
    private const string End = "the end of the replies";

    // They change a setting, have no bound, tell of the process, or take what makes no sense in a way of their own.
    private static readonly string[] LeftOut =
    [
        "string.rep", "table.insert", "string.dump",
        "struct.size", "tostring", "next", "pcall", "xpcall", "error", "getmetatable", "select", "load", "loadstring",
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

    // All that there is at the end.
    private static readonly string[][] State =
    [
        .. new[] { "a", "b", "c", "d" }.SelectMany(key => new[]
        {
            "TYPE {0}", "TTL {0}", "GET {0}", "HGETALL {0}", "LRANGE {0} 0 -1", "SMEMBERS {0}",
            "ZRANGE {0} 0 -1 WITHSCORES",
            "XRANGE {0} - +", "XINFO GROUPS {0}", "XPENDING {0} g - + 100", "XPENDING {0} h - + 100",
            "XINFO CONSUMERS {0} g",
        }.Select(read => read.Replace("{0}", key, StringComparison.Ordinal).Split(' '))),
    ];

    private readonly TcpClient _client;
    private readonly BufferedStream _stream;
    private readonly RandomRequests _random;

    public ServerComparison(int port)
    {
        _client = new TcpClient("127.0.0.1", port);
        _stream = new BufferedStream(_client.GetStream());
        var docs = Ask("COMMAND", "DOCS");
        var functions = Ask("EVAL", RandomScripts.ListFunctions, "0");
        _random = new RandomRequests(docs, [.. functions.Items.Select(name => name.Text!)
            .Where(name =>
                !LeftOut.Contains(name)
                && name.Split('.')[0] is not ("redis" or "coroutine" or "__redis__err__handler"))]);
    }

    /// <summary>How many requests were compared.</summary>
    public long Compared { get; private set; }

    /// <summary>Compares the replies of one seed.</summary>
    /// <returns>
    /// A few requests that show a difference, with both replies to the last one; null when there is none.
    /// </returns>
    public string? Compare(int seed)
    {
        var requests = _random.Make(seed, Requests).Concat(State.Select(read => new[] { read })).ToList();
        var isResp3 = seed % 2 == 1;
        if (Difference(requests) is not { } last)
        {
            return null;
        }

        requests = requests[..(last + 1)];
        for (var size = requests.Count / 2; size > 0; size /= 2)
        {
            for (var at = 0; at + size < requests.Count;)
            {
                List<string[][]> fewer = [.. requests[..at], .. requests[(at + size)..]];
                if (Difference(fewer) is { } place)
                {
                    requests = fewer[..(place + 1)];
                }
                else
                {
                    at += size;
                }
            }
        }

        // A moment may have made it, between two commands of a server.
        var isRepeated = Enumerable.Range(0, 5).All(_ => Difference(requests) is not null);
        return isRepeated && !KnownDifferences.SearchesOtherScores(requests.SelectMany(step => step)) ? Tell() : null;

        int? Difference(List<string[][]> steps)
        {
            if (AskServer(steps, isResp3) is not { } theirs)
            {
                return null;
            }

            var ours = AskStore(steps, isResp3);
            var at = Enumerable.Range(0, steps.Count)
                .FirstOrDefault(i => Common(steps[i], theirs[i]) != Common(steps[i], ours[i]), -1);
            return at < 0 || steps.Take(at + 1).Zip(ours, KnownDifferences.IsLimit).Any(isLimit => isLimit)
                || steps.Take(at + 1).Zip(theirs, KnownDifferences.HasAllDigits).Any(hasAll => hasAll) ? null : at;
        }

        string Tell()
        {
            var theirs = AskServer(requests, isResp3)![^1];
            var ours = AskStore(requests, isResp3)[^1];
            var lines = requests.Select(step =>
                string.Join(" ; ", step.Select(request => string.Join(' ', request.Select(Quote)))));
            return $"seed {seed}{(isResp3 ? ", RESP3" : "")}:\n  {string.Join("\n  ", lines)}\n    Redis: {theirs}\n    here:  {ours}";
        }
    }

    public void Dispose() => _client.Dispose();

    // What waits for others stands in a transaction, where it does not.
    private static bool IsTogether(string[][] step) =>
        step.Length > 1 || Command.Find(Encoding.ASCII.GetBytes(step[0][0])) is BlockingCommand;

    private static string Common(string[][] step, ServerReply reply) =>
        !IsTogether(step) || reply.Items.Count != step.Length ? KnownDifferences.CommonPart(step[0], reply)
            : string.Join(' ', step.Zip(reply.Items, KnownDifferences.CommonPart));

    private static string Quote(string word) =>
        word.Length > 0 && word.All(static sign => sign is > ' ' and <= '~' and not '"') ? word : $"\"{word}\"";

    private static List<ServerReply> AskStore(List<string[][]> steps, bool isResp3)
    {
        using var store = new CommandHarness { NowMs = DateTimeOffset.UtcNow.ToUnixTimeMilliseconds() };
        return steps.ConvertAll(step =>
        {
            var output = new ArrayBufferWriter<byte>();
            (IsTogether(step) ? store.ExecuteTransaction(step) : store.Execute(step[0])).WriteTo(output, isResp3);
            return ServerReply.Read(new MemoryStream(output.WrittenSpan.ToArray()));
        });
    }

    private ServerReply Ask(params string[] request)
    {
        _stream.Write(RequestReaderTests.Encode(request));
        _stream.Flush();
        return ServerReply.Read(_stream);
    }

    // Null when Redis has replied twice to one of them: then nobody knows which reply is whose.
    private List<ServerReply>? AskServer(List<string[][]> steps, bool isResp3)
    {
        Ask("FLUSHALL");
        Ask("HELLO", isResp3 ? "3" : "2");
        foreach (var step in steps)
        {
            string[][] sent = !IsTogether(step) ? step : [["MULTI"], .. step, ["EXEC"]];
            Array.ForEach(sent, request => _stream.Write(RequestReaderTests.Encode(request)));
        }

        _stream.Write(RequestReaderTests.Encode(["ECHO", End]));
        _stream.Flush();
        var replies = steps.ConvertAll(step =>
        {
            for (var i = 0; IsTogether(step) && i <= step.Length; i++)
            {
                ServerReply.Read(_stream);
            }

            return ServerReply.Read(_stream);
        });
        while (ServerReply.Read(_stream).Text != End)
        {
            replies = null;
        }

        Compared += replies?.Count ?? 0;
        return replies;
    }
}
