namespace KvStore.Tests.Redis;

/// <summary><c>SORT</c>, <c>OBJECT</c> and <c>MEMORY</c>.</summary>
public sealed class SortTests
{
    /// <summary>The subject and the text of each <see cref="ReplyTable"/>.</summary>
    public static TheoryData<string, string> ReplyTables { get; } = new()
    {
        {
            "SORT", """
            RPUSH l 3 10 2 1 → :4
            SORT l → *4 $1 1 $1 2 $1 3 $2 10
            SORT l DESC → *4 $2 10 $1 3 $1 2 $1 1
            SORT l ALPHA → *4 $1 1 $2 10 $1 2 $1 3
            SORT l LIMIT 1 2 → *2 $1 2 $1 3
            SORT l LIMIT -1 1 → *1 $1 1
            SORT l LIMIT 9 1 → *0
            SORT l BY nosort LIMIT 0 2 → *2 $1 3 $2 10
            SORT_RO l DESC LIMIT 0 1 → *1 $2 10
            MSET w_1 4 w_2 3 w_3 2 w_10 1 name_1 one name_2 two → +OK
            SORT l BY w_* → *4 $2 10 $1 3 $1 2 $1 1
            SORT l BY w_* GET # GET name_* DESC LIMIT 0 3 → *6 $1 1 $3 one $1 2 $3 two $1 3 $-1
            HSET h1 age 7 → :1
            HSET h2 age 5 → :1
            SORT l BY h*->age GET h*->age → *4 $-1 $-1 $1 5 $1 7
            SORT l GET name → *4 $-1 $-1 $-1 $-1
            SORT l BY w_* STORE to → :4
            LRANGE to 0 -1 → *4 $2 10 $1 3 $1 2 $1 1
            SORT to STORE to → :4
            LRANGE to 0 -1 → *4 $1 1 $1 2 $1 3 $2 10
            SORT none STORE to → :0
            EXISTS to → :0
            SORT l BY name_* → -ERR One or more scores can't be converted into double
            SORT l LIMIT 0 → -ERR syntax error
            SORT_RO l STORE x → -ERR syntax error
            SORT w_1 → -WRONGTYPE Operation against a key holding the wrong kind of value
            SADD s c a b → :3
            SORT s ALPHA → *3 $1 a $1 b $1 c
            SORT s → -ERR One or more scores can't be converted into double
            ZADD z 3 a 2 b 1 c → :3
            SORT z ALPHA DESC → *3 $1 c $1 b $1 a
            SORT z BY nosort → *3 $1 c $1 b $1 a
            SORT z BY nosort DESC → *3 $1 a $1 b $1 c
            """
        },
        {
            "OBJECT and MEMORY", """
            MSET i -12 e text r 123456789012345678901234567890123456789012345 → +OK
            OBJECT ENCODING i → $3 int
            OBJECT ENCODING e → $6 embstr
            OBJECT ENCODING r → $3 raw
            RPUSH l a → :1
            OBJECT ENCODING l → $8 listpack
            EVAL "return redis.call('RPUSH', KEYS[1], string.rep('x', 9000))" 1 l → :2
            OBJECT ENCODING l → $9 quicklist
            HSET h a 1 → :1
            OBJECT ENCODING h → $8 listpack
            HSET h b 12345678901234567890123456789012345678901234567890123456789012345 → :1
            OBJECT ENCODING h → $9 hashtable
            SADD s 1 2 → :2
            OBJECT ENCODING s → $6 intset
            SADD s a → :1
            OBJECT ENCODING s → $8 listpack
            SADD s 12345678901234567890123456789012345678901234567890123456789012345 → :1
            OBJECT ENCODING s → $9 hashtable
            ZADD z 1 a → :1
            OBJECT ENCODING z → $8 listpack
            XADD x 1 a 1 → $3 1-0
            OBJECT ENCODING x → $6 stream
            OBJECT ENCODING none → $-1
            OBJECT REFCOUNT e → :1
            OBJECT FOO e → -ERR unknown subcommand 'FOO'. Try OBJECT HELP.
            MEMORY USAGE none → $-1
            MEMORY USAGE h SAMPLES → -ERR syntax error
            MEMORY FOO h → -ERR unknown subcommand 'FOO'. Try MEMORY HELP.
            """
        },
    };

    [Theory]
    [MemberData(nameof(ReplyTables))]
    public void Replies_match_those_of_Redis(string subject, string table) =>
        CommandHarness.AssertReplies(subject, table);

    [Fact]
    public void Memory_usage_grows_with_the_size_of_the_value()
    {
        using var store = new CommandHarness();
        store.Run("SET", "short", "v");
        store.Run("SET", "long", new string('v', 10_000));
        store.Run(
            ["HSET", "hash", .. Enumerable.Range(0, 100).SelectMany(i => new[] { $"f{i}", new string('v', 1_000) })]);

        Assert.InRange(store.Execute("MEMORY", "USAGE", "short").Number, 1, 200);
        Assert.InRange(store.Execute("MEMORY", "USAGE", "long").Number, 10_000, 11_000);
        Assert.InRange(store.Execute("MEMORY", "USAGE", "hash").Number, 100_000, 120_000);
    }
}
