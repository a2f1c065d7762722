namespace KvStore.Tests.Redis;

/// <summary>Requests that repeat an option, or have two that exclude each other.</summary>
public sealed class RepeatedOptionTests
{
    /// <summary>The subject and the text of each <see cref="ReplyTable"/>.</summary>
    public static TheoryData<string, string> ReplyTables { get; } = new()
    {
        {
            "ranges", """
            ZADD z 0 a 0 b → :2
            ZRANGE z - + BYLEX BYSCORE → -ERR syntax error
            ZRANGE z - + BYSCORE BYLEX → -ERR syntax error
            ZRANGE z - + BYLEX BYLEX → -ERR syntax error
            ZRANGE z 0 1 REV REV → -ERR syntax error
            ZRANGESTORE d z 0 1 BYSCORE BYSCORE → -ERR syntax error
            ZRANK z a WITHSCORE WITHSCORE → -ERR wrong number of arguments for 'zrank' command
            ZRANGE z - + BYLEX LIMIT 0 1 LIMIT 1 1 → *1 $1 b
            """
        },
        {
            "expiry times", """
            SET k v EXAT 33177117000 EXAT 33177117420 → +OK
            EXPIRETIME k → :33177117420
            SET k v EX x EX 100 → +OK
            SET k v EX 100 PX 100 → -ERR syntax error
            SET k v EX x KEEPTTL → -ERR syntax error
            GETEX k EXAT 33177117420 EXAT 33177117000 → $1 v
            EXPIRETIME k → :33177117000
            GETEX k EX 100 PX 100 → -ERR syntax error
            GETEX k EX 100 PERSIST → -ERR syntax error
            GETEX k PERSIST EX 100 → -ERR syntax error
            GETEX k PERSIST PERSIST → $1 v
            EXPIRETIME k → :-1
            """
        },
        {
            "functions", """
            FUNCTION LIST withcode withcode → -ERR Unknown argument withcode
            FUNCTION LIST LIBRARYNAME a LIBRARYNAME a → -ERR Unknown argument LIBRARYNAME
            """
        },
    };

    [Theory]
    [MemberData(nameof(ReplyTables))]
    public void Replies_are_those_of_Redis(string subject, string table) =>
        CommandHarness.AssertReplies(subject, table);
}
