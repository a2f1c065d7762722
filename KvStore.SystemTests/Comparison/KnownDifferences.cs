using System.Text.RegularExpressions;
using KvStore.Storage;

namespace KvStore.SystemTests.Comparison;

/// <summary>
/// The intended differences from Redis, which <c>commands.md</c> lists and the comparison ignores.
/// </summary>
internal static class KnownDifferences
{
    /// <summary>Commands that are never generated.</summary>
    public static readonly HashSet<string> ExcludedCommands =
    [
        // The result is random.
        "RANDOMKEY",
        // These expose the server's internal representation.
        "OBJECT|ENCODING", "OBJECT|REFCOUNT", "OBJECT|IDLETIME", "MEMORY|USAGE", "DUMP", "RESTORE", "RESTORE-ASKING",
        // Redis uses this command internally.
        "XIDMPRECORD",
        // Help texts are worded differently.
        "OBJECT|HELP", "XGROUP|HELP", "XINFO|HELP",
    ];

    private const int MaxDigits = 17;

    // Fragments of the errors for input that Redis accepts and KvStore does not.
    private static readonly string[] LimitErrors =
        ["ERR invalid cursor", "unknown subcommand", "found invalid token"];

    private static readonly HashSet<string> UnorderedCommands =
    [
        "SUNION", "SDIFF", "SPOP", "KEYS", "SCAN", "ZRANDMEMBER",
        "GEOSEARCH", "GEORADIUS", "GEORADIUS_RO", "GEORADIUSBYMEMBER", "GEORADIUSBYMEMBER_RO",
    ];

    // The commands whose order is defined only while Redis keeps the collection in a listpack or an intset.
    private static readonly HashSet<string> ListpackOrderedCommands =
    [
        "HKEYS", "HVALS", "HGETALL", "HSCAN", "HRANDFIELD", "SMEMBERS", "SINTER", "SSCAN", "SRANDMEMBER", "ZSCAN",
    ];

    private static readonly HashSet<string> PairedCommands = ["HGETALL", "HSCAN", "ZSCAN"];

    // The commands and options that can count as a change of a watched key on only one of the servers.
    private static readonly HashSet<string> WatchDifferences =
    [
        "XACK", "XACKDEL", "XAUTOCLAIM", "XCFGSET", "XCLAIM", "XGROUP", "XNACK", "XREADGROUP", "XSETID",
        "IDMP", "IDMPAUTO", "PFCOUNT", "HSETEX", "FAIL",
    ];

    private static readonly Regex LuaAddresses = new("(table|function|userdata): [0-9a-fx]+");

    // The IDs that XADD derives from the current time.
    private static readonly Regex GeneratedStreamIds = new("\\b1[0-9]{12}-[0-9]+");

    private static readonly HashSet<string> TtlCommands = ["TTL", "PTTL", "HTTL", "HPTTL"];

    /// <summary>Returns whether a reply shows a documented limit, after which the two states may differ.</summary>
    public static bool HitsLimit(string[][] requests, ServerReply reply) =>
        reply.Items.Any(item => HitsLimit(requests, item))
            // Equal HyperLogLog registers can have different run-length encodings.
            || reply.Text?.StartsWith("HYLL", StringComparison.Ordinal) == true
            || (reply.Kind == '-' && LimitErrors.Any(limit => reply.Text!.Contains(limit, StringComparison.Ordinal)))
            || HasRoundingDifference(requests, reply);

    /// <summary>
    /// Returns whether a float sum is long enough to show that KvStore adds in decimal and Redis in binary.
    /// </summary>
    public static bool HasRoundingDifference(string[][] requests, ServerReply reply) =>
        reply.Items.Any(item => HasRoundingDifference(requests, item))
            || (reply.Text?.Length > MaxDigits
                && requests.Any(request => request.Any(static word => word.EndsWith("BYFLOAT"))));

    /// <summary>
    /// Returns whether the requests run a geo search over scores that did not come from <c>GEOADD</c>.
    /// </summary>
    public static bool SearchesNonGeoScores(IEnumerable<string[]> requests)
    {
        var words = requests.SelectMany(request => request).ToList();
        return words.Exists(word => word.Contains("GEOSEARCH") || word.Contains("GEORADIUS"))
            && words.Exists(word => word is "ZADD" or "ZINCRBY" or "ZUNIONSTORE" or "ZINTERSTORE");
    }

    /// <summary>Returns whether Redis's own reply to a request is unspecified.</summary>
    public static bool IsNondeterministic(string[] request) => HasBadDigest(request) || request[0] switch
    {
        "SORT" or "SORT_RO" => request.Contains("BY")
            && (request.Contains("ALPHA") || (IsUnordered(request) && request.Contains("LIMIT"))),
        "LSET" => request.Contains("9223372036854775807"), // Redis truncates the index to 32 bits.
        // Redis stores keys whose time has passed, and counts them until its background expiration finds them.
        "MSETEX" => request.Zip(request.Skip(1)).Any(pair => pair is ("EXAT" or "PXAT", "1")),
        "SPOP" => request[^1] != "1000",
        // Where a made-up cursor resumes is undefined.
        "SCAN" => request is not [_, "0", .., "1000"],
        "SSCAN" or "HSCAN" or "ZSCAN" => request is not [_, _, "0", .., "1000"],
        "HRANDFIELD" or "SRANDMEMBER" or "ZRANDMEMBER" => !request.Contains("1000"),
        // ANY may store different members.
        "GEOSEARCHSTORE" or "GEORADIUS" or "GEORADIUSBYMEMBER" => request.Contains("ANY"),
        _ => false,
    };

    /// <summary>Returns whether the servers can disagree on whether a request changes a watched key.</summary>
    public static bool DiffersInWatch(string[] request) => request.Any(WatchDifferences.Contains);

    /// <summary>Returns whether a step has an argument that would make Redis convert a listpack.</summary>
    public static bool HasLongElement(string[][] step) => step.Any(request =>
        request.Skip(request[0] == "EVAL" ? 2 : 1).Any(word => word.Length > InsertionOrder.MaxListpackValueBytes));

    /// <summary>Reduces a reply to what both servers must agree on, such as the first word of an error.</summary>
    /// <param name="hasListpacks">Whether Redis is known to keep every collection in a compact encoding.</param>
    public static string Normalize(string[] request, ServerReply reply, bool hasListpacks)
    {
        var isWrappedInScript = request[0] == "EVAL" && request.Length > 3;
        var command = isWrappedInScript ? request[3..] : request;
        var name = command[0];
        switch (reply.Kind)
        {
            case ',':
                var text = reply.Text!.Replace("inf", "Infinity", StringComparison.Ordinal);
                return $",{0 + double.Parse(text, CultureInfo.InvariantCulture)}"; // Adding 0 turns -0 into 0.
            case '-':
                return $"-{reply.Text!.Split(' ')[0]}";
            case ':' when long.TryParse(reply.Text, CultureInfo.InvariantCulture, out var number):
                return NormalizeInteger(name, number);
        }

        if (command.Contains("ANY") && name.StartsWith("GEO", StringComparison.Ordinal))
        {
            return $"any {reply.Items.Count}";
        }

        if (reply.Items.Count == 0)
        {
            return NormalizeScalar(name, reply);
        }

        // A map has no order, and neither does the Lua table that a script makes of a RESP3 reply.
        var items = NormalizeItems(request, name, reply.Items, hasListpacks);
        var isUnordered = IsUnordered(command) || (!hasListpacks && ListpackOrderedCommands.Contains(name));
        if (reply.Kind == '%' || (isWrappedInScript && request[1].Contains("setresp")) || isUnordered)
        {
            items = items.Chunk(reply.Kind == '%' || PairedCommands.Contains(name) ? 2 : 1)
                .Select(static group => string.Join(' ', group))
                .Order(StringComparer.Ordinal);
        }

        return $"{reply.Kind}[{string.Join(' ', items)}]";
    }

    // Rounds TTLs to hundreds of seconds, and hides timestamps of the current time.
    private static string NormalizeInteger(string command, long number)
    {
        if (TtlCommands.Contains(command) && number > 0)
        {
            return $":about {Math.Round(number / (command.Contains("PT") ? 1e5 : 1e2))}";
        }

        var isNow = number is > 1_600_000_000 and < 2_000_000_000 or > 1_600_000_000_000 and < 2_000_000_000_000;
        return isNow ? ":about now" : $":{number}";
    }

    private static string NormalizeScalar(string command, ServerReply reply)
    {
        // Redis prints more digits than a score needs in ZSCAN.
        if (command == "ZSCAN" && double.TryParse(reply.Text, CultureInfo.InvariantCulture, out var score))
        {
            return $"\"{score}\"";
        }

        return GeneratedStreamIds.Replace(LuaAddresses.Replace(reply.ToString(), "…"), "now")
            .Replace("-0\"", "0\"", StringComparison.Ordinal)
            .Replace("-nan", "nan", StringComparison.Ordinal);
    }

    // Hides the idle times of consumers and pending entries.
    private static IEnumerable<string> NormalizeItems(
        string[] request, string command, IReadOnlyList<ServerReply> items, bool hasListpacks)
    {
        var isPendingEntry = command == "XPENDING" && items.Count == 4 && items[2].Kind == ':';
        return items.Select((item, i) => IsIdleTime(i) ? "…" : Normalize(request, item, hasListpacks));

        bool IsIdleTime(int i) => (isPendingEntry && i == 2) || (i > 0 && items[i - 1].Text is "idle" or "inactive");
    }

    // Redis 8.8 replies twice to SET with GET and a malformed digest.
    private static bool HasBadDigest(string[] request) =>
        request.Zip(request.Skip(1).Append(""))
            .Any(pair => pair.First is "IFDEQ" or "IFDNE" && pair.Second.Length != 16);

    // SORT BY a pattern without '*' skips sorting.
    private static bool IsUnordered(string[] request) => UnorderedCommands.Contains(request[0])
        || (request[0] is "SORT" or "SORT_RO"
            && request
                .SkipWhile(static word => word != "BY")
                .Skip(1)
                .Take(1)
                .Any(static pattern => !pattern.Contains('*')));
}
