using System.IO.Hashing;

namespace KvStore.SystemTests.Comparison;

/// <summary>The syntax of a command, from which it makes requests.</summary>
/// <param name="Group">What kind of value it is for.</param>
/// <param name="Name">In capitals; behind a | is the name of a part.</param>
/// <param name="Arguments">As <c>COMMAND DOCS</c> has them.</param>
internal sealed record RequestSyntax(string Group, string Name, IReadOnlyList<ServerReply> Arguments)
{
    /// <summary>
    /// A sorted set whose members have one score. Only of such a one is it said what a range of names finds.
    /// </summary>
    public const string SameScores = "same";

    private static readonly string[] Integers = ["0", "1", "2", "3", "5", "10", "100", "-1", "-2", "-3", "-100"];

    private static readonly string[] Fractions =
    [
        "0", "1", "2", "-1", ".1", "0.2", "0.3", "1.5", "-2.25", "3.", "1e3", "1e-7", "100000000000000000000",
        "3.14159265358979", "inf",
        "-inf", "+inf", "1.7976931348623157e308", "5e-324", "0.30000000000000004",
    ];

    private static readonly string[] Texts =
    [
        "a", "b", "c", "d", "1", "2", "3", "10", "-5", "0.5", "1.25e2", "inf", "", "x y", "é", "foobar", "\u0001\u0002",
        "9223372036854775807",
        "A rather long text, as it does not fit into the compact form that a server has for short ones.",
    ];

    // What fits nowhere, or almost.
    private static readonly string[] Edges =
    [
        "1 ", "01", "1.0", "1e1", "nan", "x", "9223372036854775807", "9223372036854775808",
        "18446744073709551615", "99999999999999999999", "*", "[",
    ];

    private static readonly string[] Ids =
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

    /// <summary>Makes a request; few of them are wrong.</summary>
    public string[] Write(Random random)
    {
        var words = Name.Split('|').ToList();
        var first = words.Count;
        var count = random.Next(1, 4); // Of all that is repeated: so many keys have as many weights.
        foreach (var argument in Arguments)
        {
            Write(argument);
        }

        if (words.Contains("BYLEX") || (Name.Contains("LEX") && words.Count > first))
        {
            words[Name == "ZRANGESTORE" ? first + 1 : first] = SameScores;
        }

        if (random.Next(60) == 0 && Group != "hyperloglog" && words.Count > first)
        {
            words.RemoveAt(random.Next(first, words.Count));
        }

        return [.. words];

        void Write(ServerReply argument)
        {
            var flags = argument["flags"]?.Items.Select(static flag => flag.Text).ToHashSet() ?? [];
            var token = argument["token"]?.Text;
            if (KnownDifferences.Options.Contains(token ?? "") || (flags.Contains("optional") && random.Next(3) > 0))
            {
                return;
            }

            for (var i = 0; i < (flags.Contains("multiple") ? count : 1); i++)
            {
                if (token is not null && (i == 0 || flags.Contains("multiple_token")))
                {
                    words.Add(token);
                }

                var parts = argument["arguments"]?.Items ?? [];
                switch (argument["type"]!.Text)
                {
                    case "pure-token":
                        break;
                    case "oneof":
                        Write(Pick([.. parts]));
                        break;
                    case "block":
                        parts.ToList().ForEach(Write);
                        break;
                    case var type:
                        words.Add(
                            type != "key" && random.Next(100) == 0
                                ? Pick(Edges)
                                : ValueOf(type!, argument["name"]!.Text!));
                        break;
                }
            }
        }

        string ValueOf(string type, string name) => (type, name) switch
        {
            // Those have a form of their own.
            ("key", _) => Group == "hyperloglog" ? Pick("p", "q") : Pick("a", "b", "c", "d"),
            (_, "numkeys" or "numfields" or "numids") => count.ToString(CultureInfo.InvariantCulture),
            (_, "timeout") => "0.01",
            // Whole hundreds of seconds, so that the time that a test takes does not matter.
            (_, "seconds" or "ttl") => Pick("100", "500", "100000", "0", "-1"),
            (_, "milliseconds" or "ms" or "min-idle-time") => Pick("100000", "500000", "0", "-1"),
            (_, "unix-time-seconds") => Pick("33177117420", "33177117000", "1", "0"),
            ("unix-time", _) => Pick("33177117420123", "33177117000000", "1", "0"),
            ("pattern", _) => Pick("*", "a", "#", "a*", "*->a", "w_*", "[a-c]", "?", "\\*", "[^a]*"),
            (_, "cursor") => "0",
            (_, "lowerbound" or "upperbound") => Pick(Integers),
            (_, "ifdeq-digest" or "ifdne-digest") =>
                Convert.ToHexStringLower(XxHash3.Hash(Encoding.UTF8.GetBytes(Pick(Texts)))),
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
                Pick(
                    [
                        .. Name.EndsWith("LEX", StringComparison.Ordinal) || random.Next(3) == 0
                                ? ["-", "+", "[a", "(a", "(b", "[c", "["]
                            : random.Next(2) == 0 ? Integers : [.. Fractions, "(1", "(0.2", "(inf"]
                    ]),
            (_, "threshold" or "start" or "end" or "id" or "lastid" or "last-id" or "max-deleted-id")
                when Group == "stream" =>
                random.Next(5) == 0 ? Pick("-", "+", "$", ">", "(1-1", "(2", "3-*", "7-*") : Pick(Ids),
            (_, "increment" or "float") when type == "double" =>
                Pick("0", "1", "-1", "0.5", "1.25", "-2.75", "1e3", "100.125"),
            ("integer", _) => Pick(Integers),
            ("double", _) => Pick(Fractions),
            _ => Pick(Texts),
        };

        T Pick<T>(params T[] values) => random.GetItems(values, 1)[0];
    }
}
