using KvStore.Commands;
using KvStore.Node.Redis;

namespace KvStore.Tests.Redis;

/// <summary>
/// Replaces random arguments in the reply tables' commands. A handler must reply to any input, and never throw.
/// </summary>
public sealed class CommandFuzzTests
{
    private static readonly string[] Replacements =
    [
        "", "0", "1", "-1", "2", "63", "64", "100", "-9223372036854775808", "9223372036854775807",
        "18446744073709551615", "0.5", "1e999", "nan", "a", "b", "s", "l", "g", "c", "x y", "#", "#1", "*", "-", "+",
        "$", ">", "~", "=", "(", "(1", "[a", "0-0", "1-*", "1-1", "18446744073709551615-18446744073709551615", "i1",
        "i64", "u63", "\u0001", "\U0010FFFF", "AND", "NOT", "BIT", "COUNT", "LIMIT", "STREAMS", "GROUP", "NOACK",
        "STORE", "GET", "BY", "*->", "SET", "OVERFLOW", "FAIL", "LEN", "IDX", "MAXLEN", "MINID", "JUSTID", "FORCE",
    ];

    public static TheoryData<string, string> ReplyTables =>
    [
        .. CommandTests.ReplyTables,
        .. BitmapTests.ReplyTables,
        .. SortTests.ReplyTables,
        .. StreamTests.ReplyTables,
    ];

    [Theory]
    [MemberData(nameof(ReplyTables))]
    public void A_command_with_a_random_argument_never_throws(string subject, string table)
    {
        var rows = ReplyTable.Parse(table).ToList();
        for (var seed = 0; seed < 40; seed++)
        {
            var random = new Random(seed);
            using var store = new CommandHarness(seed);
            foreach (var (command, _) in rows)
            {
                // A third of the commands run unchanged, so that the others find data to work on.
                var arguments = RedisClient.SplitArguments(command);
                if (random.Next(3) > 0)
                {
                    var index = random.Next(Math.Min(1, arguments.Length - 1), arguments.Length);
                    arguments[index] = random.GetItems(Replacements, 1)[0];
                }

                if (BuiltInCommands.Table.Find(Encoding.UTF8.GetBytes(arguments[0])) is DataCommand
                    && Record.Exception(() => store.Run(arguments)) is { } exception)
                {
                    Assert.Fail($"{subject}, seed {seed}: {string.Join(' ', arguments)}: {exception}");
                }
            }
        }
    }
}
