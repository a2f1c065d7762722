namespace KvStore.Tests.Redis;

/// <summary>The bitmap commands, <c>LCS</c>, and the commands that take a database number.</summary>
public sealed class BitmapTests
{
    /// <summary>The subject and the text of each <see cref="ReplyTable"/>.</summary>
    public static TheoryData<string, string> ReplyTables { get; } = new()
    {
        {
            "SETBIT and GETBIT", """
            SETBIT a 1 1 → :0
            SETBIT a 7 1 → :0
            SETBIT a 1 1 → :1
            GET a → $1 A
            GETBIT a 7 → :1
            GETBIT a 6 → :0
            GETBIT a 1000 → :0
            GETBIT none 0 → :0
            SETBIT a 17 1 → :0
            STRLEN a → :3
            SETBIT b 0 0 → :0
            STRLEN b → :1
            SETBIT a -1 1 → -ERR bit offset is not an integer or out of range
            SETBIT a 4294967296 1 → -ERR bit offset is not an integer or out of range
            SETBIT a #1 1 → -ERR bit offset is not an integer or out of range
            SETBIT a 1 2 → -ERR bit is not an integer or out of range
            """
        },
        {
            "BITCOUNT and BITPOS", """
            SET a foobar → +OK
            BITCOUNT a → :26
            BITCOUNT a 0 0 → :4
            BITCOUNT a 1 1 → :6
            BITCOUNT a -2 -1 → :7
            BITCOUNT a 5 30 BIT → :17
            BITCOUNT a 6 6 BIT → :1
            BITCOUNT a 5 3 → :0
            BITCOUNT a -6 -7 → :0
            BITCOUNT a 100 200 → :0
            BITCOUNT none → :0
            BITCOUNT a 1 → -ERR syntax error
            BITCOUNT a 1 2 FOO → -ERR syntax error
            BITCOUNT a x 2 → -ERR value is not an integer or out of range
            BITPOS a 1 → :1
            BITPOS a 0 → :0
            BITPOS a 1 2 → :17
            BITPOS a 0 9 11 BIT → :11
            BITPOS a 1 3 3 BIT → :-1
            SETBIT ones 3 1 → :0
            BITFIELD ones SET u16 0 65535 → *1 :4096
            BITPOS ones 0 → :16
            BITPOS ones 0 0 → :16
            BITPOS ones 0 0 -1 → :-1
            BITPOS ones 0 5 → :-1
            BITPOS none 0 → :0
            BITPOS none 1 → :-1
            SET empty "" → +OK
            BITPOS empty 0 → :-1
            BITPOS a 2 → -ERR The bit argument must be 1 or 0.
            """
        },
        {
            "BITOP", """
            MSET a abc b ab c X → +OK
            BITOP AND to a b → :3
            BITCOUNT to → :6
            BITOP OR to a b c → :3
            GET to → $3 ybc
            BITOP XOR to a a → :3
            BITCOUNT to → :0
            BITOP XOR to a c none → :3
            GETRANGE to 0 0 → $1 9
            BITOP NOT to a → :3
            BITOP NOT to to → :3
            GET to → $3 abc
            BITOP AND to none → :0
            EXISTS to → :0
            BITOP FOO to a → -ERR syntax error
            BITOP NOT to a b → -ERR BITOP NOT must be called with a single source key.
            """
        },
        {
            "BITFIELD", """
            BITFIELD a → *0
            BITFIELD a SET i8 0 -100 GET i8 0 GET u8 0 GET i4 #1 → *4 :0 :-100 :156 :-4
            BITFIELD a INCRBY u2 100 1 OVERFLOW SAT INCRBY u2 102 1 → *2 :1 :1
            BITFIELD a INCRBY u2 100 3 OVERFLOW SAT INCRBY u2 102 9 → *2 :0 :3
            BITFIELD a OVERFLOW FAIL INCRBY u2 102 1 GET u2 102 → *2 $-1 :3
            BITFIELD b OVERFLOW SAT INCRBY i8 0 -200 INCRBY i8 0 300 SET u8 0 -1 GET u8 0 → *4 :-128 :127 :127 :255
            BITFIELD c SET i64 0 -9223372036854775808 INCRBY i64 0 -1 GET u63 1
                → *3 :0 :9223372036854775807 :9223372036854775807
            BITFIELD c OVERFLOW SAT INCRBY i64 0 1 → *1 :9223372036854775807
            BITFIELD_RO c GET u1 0 GET i64 3 → *2 :0 :-8
            BITFIELD_RO c SET u8 0 1 → -ERR BITFIELD_RO only supports the GET subcommand
            BITFIELD c GET → -ERR syntax error
            BITFIELD c GET u64 0
                → -ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.
            BITFIELD c GET u8 x → -ERR bit offset is not an integer or out of range
            BITFIELD c OVERFLOW x → -ERR Invalid OVERFLOW type specified
            BITFIELD c SET u8 0 x → -ERR value is not an integer or out of range
            """
        },
        {
            "LCS", """
            MSET a ohmytext b mynewtext → +OK
            LCS a b → $6 mytext
            LCS a b LEN → :6
            LCS a b IDX → *4 $7 matches *2 *2 *2 :4 :7 *2 :5 :8 *2 *2 :2 :3 *2 :0 :1 $3 len :6
            LCS a b IDX MINMATCHLEN 4 WITHMATCHLEN → *4 $7 matches *1 *3 *2 :4 :7 *2 :5 :8 :4 $3 len :6
            LCS a none → $0
            LCS a none IDX → *4 $7 matches *0 $3 len :0
            LCS a b LEN IDX → -ERR If you want both the length and indexes, please just use IDX.
            LCS a b FOO → -ERR syntax error
            HSET h f v → :1
            LCS a h → -ERR The specified keys must contain string values
            GETBIT h 0 → -WRONGTYPE Operation against a key holding the wrong kind of value
            """
        },
        {
            "database numbers", """
            SET a 1 → +OK
            COPY a b DB 0 → :1
            COPY a b DB 0 REPLACE → :1
            COPY a a DB 0 → -ERR source and destination objects are the same
            COPY a b DB 99 → -ERR DB index is out of range
            COPY a b DB x → -ERR value is not an integer or out of range
            COPY a b DB → -ERR syntax error
            MOVE a 0 → -ERR source and destination objects are the same
            MOVE a 99 → -ERR DB index is out of range
            """
        },
    };

    [Theory]
    [MemberData(nameof(ReplyTables))]
    public void Replies_match_those_of_Redis(string subject, string table) =>
        CommandHarness.AssertReplies(subject, table);

    // Bit n of the table is the result if the sources' bits, from the first to the third, are the binary digits of n.
    [Theory]
    [InlineData("AND", 0b1000_0000)]
    [InlineData("OR", 0b1111_1110)]
    [InlineData("XOR", 0b1001_0110)]
    [InlineData("DIFF", 0b0001_0000)]
    [InlineData("DIFF1", 0b0000_1110)]
    [InlineData("ANDOR", 0b1110_0000)]
    [InlineData("ONE", 0b0001_0110)]
    public void Long_bitmaps_of_different_lengths_are_combined_bit_by_bit(string operation, int truthTable)
    {
        var random = new Random(1);
        using var store = new CommandHarness();
        for (var round = 0; round < 20; round++)
        {
            byte[][] sources = [.. Enumerable.Range(0, 3).Select(_ => new byte[random.Next(1, 700)])];
            foreach (var (index, source) in sources.Index())
            {
                random.NextBytes(source);
                store.Execute([.. "SET"u8], [(byte)('a' + index)], source);
            }

            var expected = new byte[sources.Max(source => source.Length)];
            for (var bit = 0; bit < 8 * expected.Length; bit++)
            {
                var row = sources.Aggregate(
                    0, (digits, source) => (2 * digits) + ((source.ElementAtOrDefault(bit / 8) >> (bit % 8)) & 1));
                expected[bit / 8] |= (byte)(((truthTable >> row) & 1) << (bit % 8));
            }

            Assert.Equal($":{expected.Length}", store.Run("BITOP", operation, "to", "a", "b", "c"));
            Assert.Equal(expected, store.Execute("GET", "to").Text.ToArray());
        }
    }

    [Fact]
    public void Setting_a_bit_to_its_current_value_writes_nothing()
    {
        using var store = new CommandHarness();
        Assert.Equal(":0", store.Run("SETBIT", "a", "7", "0"));
        Assert.Single(store.Changes);

        Assert.Equal(":0", store.Run("SETBIT", "a", "7", "0"));
        Assert.Empty(store.Changes);
    }

    [Fact]
    public void Setting_a_bit_beyond_the_value_size_limit_is_rejected()
    {
        const int MaxBits = 8 * (64 << 20);
        using var store = new CommandHarness();

        Assert.Equal(":0", store.Run("SETBIT", "a", $"{MaxBits - 1}", "1"));
        Assert.Equal(":67108864", store.Run("STRLEN", "a"));
        Assert.StartsWith("-ERR string exceeds", store.Run("SETBIT", "a", $"{MaxBits}", "1"));
        Assert.StartsWith("-ERR string exceeds", store.Run("BITFIELD", "a", "SET", "u8", $"{MaxBits - 7}", "1"));
        Assert.StartsWith("-ERR the command reads too much", store.Run("LCS", "a", "a"));
        Assert.Equal($":{MaxBits - 1}", store.Run("BITPOS", "a", "1"));
    }
}
