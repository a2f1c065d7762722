using System.Text.RegularExpressions;

namespace KvStore.SystemTests.Comparison;

/// <summary>
/// What differs from Redis and is to differ: <c>docs/commands.md</c> says so, in its section on that.
/// </summary>
internal static class KnownDifferences
{
    /// <summary>Commands that are left out.</summary>
    public static readonly HashSet<string> Commands =
    [
        // It picks something at random.
        "RANDOMKEY",
        // There is one database.
        "MOVE",
        // They say how a server keeps its values.
        "OBJECT|ENCODING", "OBJECT|REFCOUNT", "OBJECT|IDLETIME", "MEMORY|USAGE", "DUMP", "RESTORE",
        // Redis sends it to itself.
        "XIDMPRECORD",
        // They are for people.
        "OBJECT|HELP", "XGROUP|HELP", "XINFO|HELP",
    ];

    /// <summary>Options that are left out: there is one database.</summary>
    public static readonly HashSet<string> Options = ["DB"];

    private const int DigitsMax = 17;

    // Errors where Redis has none, as the page says.
    private static readonly string[] Limits =
        ["ERR a key is text", "ERR invalid cursor", "unknown subcommand", "found invalid token", "a string value"];

    private static readonly HashSet<string> Unordered =
    [
        "SMEMBERS", "SUNION", "SINTER", "SDIFF", "SPOP", "HKEYS", "HVALS", "HGETALL", "KEYS", "SCAN", "SSCAN", "HSCAN",
        "ZSCAN",
        "HRANDFIELD", "SRANDMEMBER", "ZRANDMEMBER", "GEOSEARCH", "GEORADIUS", "GEORADIUS_RO", "GEORADIUSBYMEMBER",
        "GEORADIUSBYMEMBER_RO",
    ];

    private static readonly HashSet<string> InPairs = ["HGETALL", "HSCAN", "ZSCAN"];

    private static readonly Regex Places = new("(table|function|userdata): [0-9a-fx]+");

    // What XADD makes of the time.
    private static readonly Regex NewIds = new("\\b1[0-9]{12}-[0-9]+");

    // What XINFO STREAM tells of IDMP and XNACK.
    private static readonly HashSet<string> NewFacts =
        [
            "idmp-duration", "idmp-maxsize", "pids-tracked", "iids-tracked", "iids-added", "iids-duplicates",
            "nacked-count"
        ];

    private static readonly HashSet<string> Durations = ["TTL", "PTTL", "HTTL", "HPTTL"];

    /// <summary>Whether the store refuses what Redis takes, so that from here on they differ.</summary>
    public static bool IsLimit(string[][] requests, ServerReply reply) =>
        reply.Items.Any(item => IsLimit(requests, item))
            // Equal registers may be written as other runs.
            || reply.Text?.StartsWith("HYLL", StringComparison.Ordinal) == true
            || (reply.Kind == '-' && Limits.Any(limit => reply.Text!.Contains(limit, StringComparison.Ordinal)))
            || HasAllDigits(requests, reply);

    /// <summary>Whether a sum shows that the store adds decimal fractions, and Redis as many bits as fit.</summary>
    public static bool HasAllDigits(string[][] requests, ServerReply reply) =>
        reply.Items.Any(item => HasAllDigits(requests, item))
            || (reply.Text?.Length > DigitsMax
                && requests.Any(request => request.Any(static word => word.EndsWith("BYFLOAT"))));

    /// <summary>
    /// Whether the requests that a difference needs search for places among scores that <c>GEOADD</c> has not made.
    /// </summary>
    public static bool SearchesOtherScores(IEnumerable<string[]> requests)
    {
        var words = requests.SelectMany(request => request).ToList();
        return words.Exists(word => word.Contains("GEOSEARCH") || word.Contains("GEORADIUS"))
            && words.Exists(word => word is "ZADD" or "ZINCRBY" or "ZUNIONSTORE" or "ZINTERSTORE");
    }

    /// <summary>Whether Redis itself has several replies to a request.</summary>
    public static bool IsAmbiguous(string[] request) => HasBadDigest(request) || request[0] switch
    {
        "SORT" or "SORT_RO" => request.Contains("BY")
            && (request.Contains("ALPHA") || (IsUnordered(request) && request.Contains("LIMIT"))),
        "LSET" => request.Contains("9223372036854775807"), // Redis writes to another place.
        "SPOP" or "SCAN" or "SSCAN" or "HSCAN" or "ZSCAN" => request[^1] != "1000",
        "HRANDFIELD" or "SRANDMEMBER" or "ZRANDMEMBER" => !request.Contains("1000"),
        // Where they may store what they find.
        "GEOSEARCHSTORE" or "GEORADIUS" or "GEORADIUSBYMEMBER" => request.Contains("ANY"),
        "XREADGROUP" => request.Contains("BLOCK"), // Only whoever was given something is a consumer then.
        _ => false,
    };

    /// <summary>
    /// What the replies to a request must have in common: of an error the first word, and of a time the size.
    /// </summary>
    public static string CommonPart(string[] request, ServerReply reply)
    {
        var isPassedOn = request[0] == "EVAL" && request.Length > 3;
        // A table in a script has no order.
        var isUnordered = reply.Kind == '%' || (isPassedOn && request[1].Contains("setresp"));
        var command = isPassedOn ? request[3..] : request;
        var name = command[0];
        var items = reply.Items;
        if (reply.Kind == ',')
        {
            return $",{0 + double.Parse(reply.Text!.Replace("inf", "Infinity", StringComparison.Ordinal), CultureInfo.InvariantCulture)}";
        }

        if (reply.Kind == '-')
        {
            return $"-{reply.Text!.Split(' ')[0]}";
        }

        if (reply.Kind == ':' && long.TryParse(reply.Text, CultureInfo.InvariantCulture, out var number))
        {
            return Durations.Contains(name) && number > 0
                    ? $":about {Math.Round(number / (name.Contains("PT") ? 1e5 : 1e2))}"
                : number is > 1_600_000_000 and < 2_000_000_000 or > 1_600_000_000_000 and < 2_000_000_000_000
                    ? ":about now"
                : reply.ToString();
        }

        if (command.Contains("ANY") && name.StartsWith("GEO", StringComparison.Ordinal))
        {
            return $"any {items.Count}";
        }

        if (items.Count == 0)
        {
            // Redis has more digits than a score needs in ZSCAN, and for some large ones. A script may show where a
            // table stands.
            var isScore = double.TryParse(reply.Text, CultureInfo.InvariantCulture, out var score)
                && name is ['Z', ..] or ['B', 'Z', ..];
            return isScore && (name == "ZSCAN" || Math.Abs(score) > 1e20) ? $"{score}"
                : NewIds.Replace(Places.Replace(reply.ToString(), "…"), "now")
                    .Replace("-0\"", "0\"", StringComparison.Ordinal)
                    .Replace("-nan", "nan", StringComparison.Ordinal);
        }

        // Since when a consumer has an entry, or has asked for nothing.
        var isEntry = name == "XPENDING" && items.Count == 4 && items[2].Kind == ':';
        items = [.. items.Where((item, i) => !IsNew(item) && (i == 0 || !IsNew(items[i - 1])))];
        var texts = items.Select((item, i) =>
            (isEntry && i == 2) || (i > 0 && items[i - 1].Text is "idle" or "inactive") ? "…"
                : CommonPart(request, item));
        if (isUnordered || IsUnordered(command))
        {
            texts = texts
                .Chunk(reply.Kind == '%' || InPairs.Contains(name) ? 2 : 1)
                .Select(static one => string.Join(' ', one))
                .Order(StringComparer.Ordinal);
        }

        return $"{reply.Kind}[{string.Join(' ', texts)}]";
    }

    // Redis 8.8 replies twice to a SET with GET and one of these.
    private static bool HasBadDigest(string[] request) =>
        request.Zip(request.Skip(1).Append(""))
            .Any(pair => pair.First is "IFDEQ" or "IFDNE" && pair.Second.Length != 16);

    private static bool IsNew(ServerReply name) => NewFacts.Contains(name.Text!);

    // Whoever sorts by a pattern that is none wants no order.
    private static bool IsUnordered(string[] request) => Unordered.Contains(request[0])
        || (request[0] is "SORT" or "SORT_RO"
            && request
                .SkipWhile(static word => word != "BY")
                .Skip(1)
                .Take(1)
                .Any(static pattern => !pattern.Contains('*')));
}
