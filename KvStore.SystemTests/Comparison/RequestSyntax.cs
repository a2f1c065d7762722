using System.IO.Hashing;

namespace KvStore.SystemTests.Comparison;

/// <summary>Generates random requests from the syntax of one command.</summary>
/// <param name="Group">The command's group in <c>COMMAND DOCS</c>, usually a data type.</param>
/// <param name="Name">The upper-case name; <c>COMMAND|SUBCOMMAND</c> for a subcommand.</param>
/// <param name="Arguments">The argument descriptions from <c>COMMAND DOCS</c>.</param>
internal sealed record RequestSyntax(string Group, string Name, IReadOnlyList<ServerReply> Arguments)
{
    /// <summary>
    /// A sorted set whose members all have the same score. Redis defines lexicographic ranges only for such sets.
    /// </summary>
    public const string EqualScoresKey = "same";

    private static readonly string[] Integers = ["0", "1", "2", "3", "5", "10", "100", "-1", "-2", "-3", "-100"];

    private static readonly string[] Floats =
    [
        "0", "1", "2", "-1", ".1", "0.2", "0.3", "1.5", "-2.25", "3.", "1e3", "1e-7", "100000000000000000000",
        "3.14159265358979", "inf",
        "-inf", "+inf", "1.7976931348623157e308", "5e-324", "0.30000000000000004",
    ];

    private static readonly string[] Strings =
    [
        "a", "b", "c", "d", "1", "2", "3", "10", "-5", "0.5", "1.25e2", "inf", "", "x y", "é", "foobar",
        "\u0001\u0002", "9223372036854775807",
        "A rather long text, as it does not fit into the compact form that a server has for short ones.",
    ];

    // Values that are invalid or at a limit for most arguments.
    private static readonly string[] EdgeCases =
    [
        "1 ", "01", "1.0", "1e1", "nan", "x", "9223372036854775807", "9223372036854775808",
        "18446744073709551615", "99999999999999999999", "*", "[",
    ];

    private static readonly string[] StreamIds =
    [
        "0",
        "0-0",
        "1",
        "1-1",
        "1-2",
        "2-0",
        "2-1",
        "3-5",
        "7-7",
        "9",
        "100-1",
        "0-1",
        "18446744073709551615-18446744073709551615",
    ];

    /// <summary>Generates a request. A small fraction of the requests are invalid.</summary>
    public string[] Generate(Random random, RandomKeyspace keyspace)
    {
        var words = Name.Split('|').ToList();
        var firstArgument = words.Count;
        // All repeated arguments share one count, so that there are as many weights as keys, for example.
        var repeatCount = random.Next(1, 4);
        foreach (var argument in Arguments)
        {
            var start = words.Count;
            AddArgument(argument);
            if (argument["type"]!.Text is "oneof" or "pure-token" && random.Next(10) == 0)
            {
                AddAgain(argument, start);
            }
        }

        if (words.Contains("BYLEX") || (Name.Contains("LEX") && words.Count > firstArgument))
        {
            words[Name == "ZRANGESTORE" ? firstArgument + 1 : firstArgument] = EqualScoresKey;
        }

        if (random.Next(60) == 0 && Group != "hyperloglog" && words.Count > firstArgument)
        {
            words.RemoveAt(random.Next(firstArgument, words.Count));
        }

        return [.. words];

        // Repeats an option, or adds one that it excludes. No value is overridden, because only Redis would check it.
        void AddAgain(ServerReply argument, int firstStart)
        {
            var start = words.Count;
            AddArgument(argument);
            if (words.Count > start + 1 && words[start] == words[firstStart])
            {
                words.RemoveRange(start, words.Count - start);
            }
        }

        void AddArgument(ServerReply argument)
        {
            var flags = argument["flags"]?.Items.Select(static flag => flag.Text).ToHashSet() ?? [];
            var token = argument["token"]?.Text;
            if (flags.Contains("optional") && random.Next(3) > 0)
            {
                return;
            }

            for (var i = 0; i < (flags.Contains("multiple") ? repeatCount : 1); i++)
            {
                if (token is not null && (i == 0 || flags.Contains("multiple_token")))
                {
                    words.Add(token);
                }

                var children = argument["arguments"]?.Items ?? [];
                switch (argument["type"]!.Text)
                {
                    case "pure-token":
                        break;
                    case "oneof":
                        AddArgument(Pick([.. children]));
                        break;
                    case "block":
                        children.ToList().ForEach(AddArgument);
                        break;
                    case var type:
                        words.Add(
                            type != "key" && random.Next(100) == 0
                                ? Pick(EdgeCases)
                                : GenerateValue(type!, argument["name"]!.Text!));
                        break;
                }
            }
        }

        string GenerateValue(string type, string name) => (type, name) switch
        {
            // HyperLogLogs use separate keys, because their bytes may differ from Redis's.
            ("key", _) => Group == "hyperloglog" ? Pick("p", "q") : Pick(keyspace.Keys),
            (_, "db" or "destination-db" or "index1" or "index2") => PickDatabase(),
            (_, "index") when Name == "SELECT" => PickDatabase(),
            (_, "numkeys" or "numfields" or "numids") => repeatCount.ToString(CultureInfo.InvariantCulture),
            (_, "timeout") => "0.01",
            // Whole hundreds of seconds, so that elapsed time does not affect the comparison.
            (_, "seconds" or "ttl") => Pick("100", "500", "100000", "0", "-1"),
            (_, "milliseconds" or "ms" or "min-idle-time") => Pick("100000", "500000", "0", "-1"),
            (_, "unix-time-seconds") => Pick("33177117420", "33177117000", "1", "0"),
            ("unix-time", _) => Pick("33177117420123", "33177117000000", "1", "0"),
            ("pattern", _) => Pick("*", "a", "#", "a*", "*->a", "w_*", "[a-c]", "?", "\\*", "[^a]*"),
            (_, "cursor") => "0",
            (_, "lowerbound" or "upperbound") => Pick(Integers),
            (_, "ifdeq-digest" or "ifdne-digest") =>
                Convert.ToHexStringLower(XxHash3.Hash(Encoding.UTF8.GetBytes(Pick(Strings)))),
            (_, "count")
                when Name.EndsWith("SCAN", StringComparison.Ordinal) || Name == "SPOP" || Name.Contains("RAND") =>
                "1000",
            (_, "encoding") => Pick("u8", "i8", "u1", "i64", "u63", "i5", "u16", "u64", "i65"),
            (_, "offset") when Group == "bitmap" => Pick("0", "1", "7", "8", "100", "#0", "#1", "#3"),
            (_, "bit") => Pick("0", "1"),
            (_, "value") when Name == "SETBIT" => Pick("0", "1"),
            (_, "group") => Pick("g", "h"),
            (_, "consumer") => Pick("x", "y"),
            (_, "type") => Pick("string", "hash", "list", "set", "zset", "stream"),
            (_, "longitude") => Pick("13.361389", "15.087269", "0", "2.5", "-7.125", "100"),
            (_, "latitude") => Pick("38.115556", "37.502669", "-85.05112878", "85", "0", "2.5"),
            (_, "radius" or "width" or "height") => Pick("0", "1", "100", "200.5", "1000", "20000000", "-1"),
            (_, "min" or "max" or "start" or "stop" or "end") when Group == "sorted-set" && !Name.Contains("RANK") =>
                PickRangeBound(),
            (_, "threshold" or "start" or "end" or "id" or "lastid" or "last-id" or "max-deleted-id")
                when Group == "stream" =>
                random.Next(5) == 0 ? Pick("-", "+", "$", ">", "(1-1", "(2", "3-*", "7-*") : Pick(StreamIds),
            (_, "increment" or "float") when type == "double" =>
                Pick("0", "1", "-1", "0.5", "1.25", "-2.75", "1e3", "100.125"),
            ("integer", _) => Pick(Integers),
            ("double", _) => Pick(Floats),
            _ => Pick(Strings),
        };

        string PickDatabase() =>
            random.Next(20) == 0 ? Pick("16", "-1", "2147483648") : Pick(keyspace.Databases);

        string PickRangeBound()
        {
            if (Name.EndsWith("LEX", StringComparison.Ordinal) || random.Next(3) == 0)
            {
                return Pick("-", "+", "[a", "(a", "(b", "[c", "[");
            }

            return random.Next(2) == 0 ? Pick(Integers) : Pick([.. Floats, "(1", "(0.2", "(inf"]);
        }

        T Pick<T>(params T[] values) => random.GetItems(values, 1)[0];
    }
}
