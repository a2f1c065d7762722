using KvStore.Node.Redis.Connection;
using KvStore.Node.Redis.Metadata;

namespace KvStore.Tests.Redis;

/// <summary>
/// Nothing that a client sends has no reply: of commands that make sense, words are replaced by others.
/// </summary>
public sealed class CommandFuzzTests
{
    private static readonly string[] Words =
    [
        "",
        "0",
        "1",
        "-1",
        "2",
        "63",
        "64",
        "100",
        "-9223372036854775808",
        "9223372036854775807",
        "18446744073709551615",
        "0.5",
        "1e999",
        "nan",
        "a",
        "b",
        "s",
        "l",
        "g",
        "c",
        "x y",
        "#",
        "#1",
        "*",
        "-",
        "+",
        "$",
        ">",
        "~",
        "=",
        "(",
        "(1",
        "[a",
        "0-0",
        "1-*",
        "1-1",
        "18446744073709551615-18446744073709551615",
        "i1",
        "i64",
        "u63",
        "\u0001",
        "\U0010FFFF",
        "AND",
        "NOT",
        "BIT",
        "COUNT",
        "LIMIT",
        "STREAMS",
        "GROUP",
        "NOACK",
        "STORE",
        "GET",
        "BY",
        "*->",
        "SET",
        "OVERFLOW",
        "FAIL",
        "LEN",
        "IDX",
        "MAXLEN",
        "MINID",
        "JUSTID",
        "FORCE",
    ];

    public static IEnumerable<object[]> ReplyTables =>
        [.. CommandTests.ReplyTables, .. BitmapTests.ReplyTables, .. SortTests.ReplyTables, .. StreamTests.ReplyTables];

    [Theory]
    [MemberData(nameof(ReplyTables))]
    public void Whatever_a_word_is_replaced_by_there_is_a_reply(string subject, string table)
    {
        for (var seed = 0; seed < 40; seed++)
        {
            var random = new Random(seed);
            using var store = new CommandHarness(seed);
            foreach (var (command, _) in CommandTests.ParseTable(table))
            {
                var words = RedisClient.SplitArguments(command);
                if (random.Next(3) > 0)
                {
                    words[random.Next(Math.Min(1, words.Length - 1), words.Length)] = random.GetItems(Words, 1)[0];
                }

                if (Command.Find(System.Text.Encoding.UTF8.GetBytes(words[0])) is DataCommand)
                {
                    var fault = Record.Exception(() => store.Run(words));
                    Assert.True(fault is null, $"{subject}, seed {seed}: {string.Join(' ', words)}: {fault}");
                }
            }
        }
    }
}
