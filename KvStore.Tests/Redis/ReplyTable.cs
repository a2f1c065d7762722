using System.Text.RegularExpressions;

namespace KvStore.Tests.Redis;

/// <summary>
/// Parses and runs reply tables: test scripts in which each row has the form <c>COMMAND → reply</c>.
/// </summary>
/// <remarks>
/// Commands and replies are written in the notation of <see cref="RedisClient"/>. An indented line continues the
/// previous line, joined to it by one space. Every table starts with an empty keyspace. KvStore.SystemTests runs the
/// same tables against a real Redis, which proves that the expected replies are those of Redis.
/// </remarks>
internal static partial class ReplyTable
{
    private const string Separator = " → ";

    /// <summary>Returns the rows of a table, with continuation lines joined.</summary>
    public static string[] SplitRows(string table) => ContinuationBreak().Replace(table, " ").Split('\n');

    /// <summary>Returns each command of a table with its expected reply.</summary>
    /// <exception cref="FormatException">A row does not have exactly one arrow.</exception>
    public static IEnumerable<(string Command, string Reply)> Parse(string table)
    {
        foreach (var row in SplitRows(table))
        {
            if (row.Split(Separator) is not [var command, var reply])
            {
                throw new FormatException($"The row '{row}' does not have the form 'COMMAND{Separator}reply'.");
            }

            yield return (command, reply);
        }
    }

    /// <summary>Flushes the server on a local port, runs a table on one connection and asserts every reply.</summary>
    public static async Task AssertRepliesAsync(int port, string subject, string table)
    {
        using var client = await RedisClient.ConnectAsync(port);
        Assert.Equal("+OK", await client.ExecuteAsync("FLUSHALL"));
        var stopwatch = Stopwatch.StartNew();
        foreach (var (command, expected) in Parse(table))
        {
            var actual = (await client.ExecuteAsync(command)).TrimEnd();
            var isTtlCommand = command.Split(' ')[0] is "TTL" or "HTTL";
            if (!isTtlCommand || !MatchesAfterCountdown(expected, actual, stopwatch.Elapsed))
            {
                Assert.Equal($"{subject}: {command} → {expected}", $"{subject}: {command} → {actual}");
            }
        }
    }

    // Tables list TTLs as if no time passed, so an actual TTL can be lower by as much as the table has been running.
    private static bool MatchesAfterCountdown(string expected, string actual, TimeSpan elapsed)
    {
        var expectedTokens = expected.Split(' ');
        var actualTokens = actual.Split(' ');
        return expectedTokens.Length == actualTokens.Length && expectedTokens.Zip(actualTokens).All(Matches);

        bool Matches((string Expected, string Actual) token)
        {
            var secondsLost = ParseSeconds(token.Expected) - ParseSeconds(token.Actual);
            return token.Expected == token.Actual
                || (secondsLost > 0 && secondsLost <= Math.Round(elapsed.TotalSeconds + 0.1));
        }
    }

    // Null unless the token is a non-negative RESP integer.
    private static long? ParseSeconds(string token) =>
        token is [':', not '-', ..] ? long.Parse(token[1..], CultureInfo.InvariantCulture) : null;

    [GeneratedRegex("\n +")]
    private static partial Regex ContinuationBreak();
}
