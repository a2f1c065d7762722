using System.IO.Hashing;
using KvStore.Storage;

namespace KvStore.Tests.Redis;

/// <summary><c>DUMP</c> and <c>RESTORE</c>.</summary>
public sealed class DumpTests
{
    // A payload is binary, so a script passes it from DUMP to RESTORE without it appearing in the test.
    private const string CopyScript =
        "return redis.call('RESTORE', KEYS[2], ARGV[1], redis.call('DUMP', KEYS[1]), unpack(ARGV, 2))";

    /// <summary>The subject and the text of each <see cref="ReplyTable"/>.</summary>
    public static TheoryData<string, string> ReplyTables { get; } = new()
    {
        {
            "DUMP and RESTORE", $"""
            DUMP none → $-1
            SET a 1 EX 100 → +OK
            EVAL "{CopyScript}" 2 a b 0 → +OK
            GET b → $1 1
            TTL b → :-1
            EVAL "{CopyScript}" 2 a c 50000 IDLETIME 10 → +OK
            TTL c → :50
            EVAL "{CopyScript}" 2 a c 33000000000000 ABSTTL REPLACE FREQ 10 → +OK
            PEXPIRETIME c → :33000000000000
            EVAL "{CopyScript}" 2 a c 1 ABSTTL REPLACE → +OK
            EXISTS c → :0
            RESTORE a 0 x → -BUSYKEY Target key name already exists.
            RESTORE c 0 x → -ERR DUMP payload version or checksum are wrong
            RESTORE c 0 xxxxxxxxxxxxxxxxxxxx → -ERR DUMP payload version or checksum are wrong
            RESTORE c -1 x → -ERR Invalid TTL value, must be >= 0
            RESTORE c x x → -ERR value is not an integer or out of range
            RESTORE c 0 x FOO → -ERR syntax error
            RESTORE c 0 x IDLETIME -1 → -ERR Invalid IDLETIME value, must be >= 0
            RESTORE c 0 x FREQ 256 → -ERR Invalid FREQ value, must be >= 0 and <= 255
            EVAL "return redis.call('RESTORE-ASKING', 'd', 50000, redis.call('DUMP', 'a'))" 0 → +OK
            GET d → $1 1
            TTL d → :50
            RESTORE-ASKING d 0 x → -BUSYKEY Target key name already exists.
            """
        },
    };

    [Theory]
    [MemberData(nameof(ReplyTables))]
    public void Replies_match_those_of_Redis(string subject, string table) =>
        CommandHarness.AssertReplies(subject, table);

    [Theory]
    [InlineData("SET {0} text", "GET {0}", "APPEND {0} !")]
    [InlineData("HSET {0} a 1 b 2", "HGETALL {0}", "HDEL {0} a")]
    [InlineData("HSETEX {0} EX 100 FIELDS 2 a 1 b 2", "HTTL {0} FIELDS 2 a b", "HDEL {0} a")]
    [InlineData("RPUSH {0} a b c b", "LRANGE {0} 0 -1", "LINSERT {0} BEFORE b x")]
    [InlineData("SADD {0} a b c", "SMEMBERS {0}", "SREM {0} a")]
    [InlineData("ZADD {0} 1 a 2 b inf c", "ZRANGE {0} 0 -1 WITHSCORES", "ZINCRBY {0} 5 a")]
    [InlineData("XADD {0} 5-1 a 1", "XINFO STREAM {0} FULL", "XADD {0} 5-2 a 1")]
    [InlineData("XGROUP CREATE {0} readers 0 MKSTREAM ENTRIESREAD 0", "XINFO GROUPS {0}", "XGROUP DESTROY {0} readers")]
    public void A_restored_value_is_an_equal_and_independent_copy(string create, string read, string modify)
    {
        using var store = new CommandHarness();
        store.Run("RPUSH", "b", "replaced");
        Run(create, "a");
        var original = Run(read, "a");

        Assert.Equal("+OK", store.Run("EVAL", CopyScript, "2", "a", "b", "0", "REPLACE"));

        Assert.Equal(original, Run(read, "b"));
        Run(modify, "b");
        Assert.Equal(original, Run(read, "a"));
        Assert.NotEqual(original, Run(read, "b"));
        store.Run("DEL", "a", "b");
        Assert.Equal(3, store.CountRows()); // Only the rows of the script cache remain.

        string Run(string template, string key) =>
            store.Run(RedisClient.SplitArguments(template.Replace("{0}", key, StringComparison.Ordinal)));
    }

    [Fact]
    public void A_restored_stream_remembers_its_idempotent_IDs_for_the_rest_of_their_time()
    {
        using var store = new CommandHarness();
        store.Run("XGROUP", "CREATE", "a", "readers", "0", "MKSTREAM");
        store.Run("XCFGSET", "a", "IDMP-DURATION", "50", "IDMP-MAXSIZE", "7");
        var first = store.Run("XADD", "a", "IDMP", "p", "1", "*", "f", "v");
        store.Run("XREADGROUP", "GROUP", "readers", "me", "STREAMS", "a", ">");
        store.NowMs += 30_000;
        var second = store.Run("XADD", "a", "IDMPAUTO", "q", "*", "f", "v");

        Assert.Equal("+OK", store.Run("EVAL", CopyScript, "2", "a", "b", "0"));

        Assert.Equal(store.Run("XINFO", "STREAM", "a", "FULL"), store.Run("XINFO", "STREAM", "b", "FULL"));
        Assert.Equal(first, store.Run("XADD", "b", "IDMP", "p", "1", "*", "f", "v"));
        store.NowMs += 30_000;
        Assert.Equal(second, store.Run("XADD", "b", "IDMPAUTO", "q", "*", "f", "v"));
        Assert.NotEqual(first, store.Run("XADD", "b", "IDMP", "p", "1", "*", "f", "v"));
    }

    [Fact]
    public void IDMPAUTO_recognizes_the_IDs_of_Redis()
    {
        using var store = new CommandHarness();
        store.Run("XADD", "s", "1-1", "a", "1", "b", "2");
        var id = Convert.FromHexString("C5B282935F77A53123E1FF7A302A11F2"); // What Redis 8.8 derives from the entry.
        store.Execute("XIDMPRECORD"u8.ToArray(), "s"u8.ToArray(), "p"u8.ToArray(), id, "1-1"u8.ToArray());

        Assert.Equal("$3 1-1", store.Run("XADD", "s", "IDMPAUTO", "p", "*", "b", "2", "a", "1"));
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Slow)]
    public void Dump_rejects_a_value_that_exceeds_the_size_limit()
    {
        using var store = new CommandHarness();
        var value = new string('x', 1 << 20);
        store.Run("SET", "a", value);
        for (var i = 0; i < 145; i++)
        {
            store.Run("RPUSH", "b", value);
        }

        Assert.Equal("+OK", store.Run("EVAL", CopyScript, "2", "a", "c", "0"));
        Assert.Equal(":1048576", store.Run("STRLEN", "c"));
        Assert.StartsWith("-ERR the command reads too much", store.Run("DUMP", "b"));
    }

    // The format that DUMP once had: protobuf rows, a version byte and an XXH3 hash. It named internal fields.
    [Theory]
    [InlineData("1A0B28FFFFFFFFFFFFFFFFFF01")] // A key of the data type -1.
    [InlineData("1A061A02106428031A030A0161")] // A set that claims 100 members and has one row.
    public void A_payload_in_the_former_format_is_refused(string rows)
    {
        using var store = new CommandHarness();
        byte[] versioned = [.. Convert.FromHexString(rows), 1];
        byte[] payload = [.. versioned, .. XxHash3.Hash(versioned)];

        var reply = store.Execute("RESTORE"u8.ToArray(), "k"u8.ToArray(), "0"u8.ToArray(), payload);

        Assert.Equal("ERR DUMP payload version or checksum are wrong", reply.ToText());
        Assert.Null(store.LastEntry);
    }

    // An earlier build could store such a set from a forged payload.
    [Fact]
    public void A_set_that_claims_more_members_than_it_has_can_be_popped_and_deleted()
    {
        using var store = new CommandHarness(cacheBytes: NodeStore.DefaultCacheBytes);
        store.Run("SADD", "k", "a");
        store.Write(txn =>
        {
            var set = RedisSet.Find(txn, "k"u8.ToArray())!.Collection;
            set.Metadata.Count = 100;
            set.MarkModified();
        });

        Assert.Equal("*1 $1 a", store.Run("SPOP", "k", "2"));
        Assert.Equal(":1", store.Run("DEL", "k"));
    }
}
