namespace KvStore.Tests.Redis;

/// <summary>The data commands and options that Redis 8.8 lacks.</summary>
public sealed class LaterCommandTests
{
    /// <summary>The replies of Redis 8.10.5, of which conda-forge has no build for the system tests.</summary>
    public static TheoryData<string, string> RedisTables { get; } = new()
    {
        {
            "moving several elements", """
            RPUSH l a b c d e f g h i j k l m n o p q → :17
            LMOVEM l m LEFT RIGHT → *1 $1 a
            LMOVEM l m LEFT LEFT COUNT 2 OBO → *2 $1 c $1 b
            LMOVEM l m LEFT LEFT COUNT 2 BULK → *2 $1 d $1 e
            LMOVEM l m LEFT RIGHT COUNT 2 OBO → *2 $1 f $1 g
            LMOVEM l m LEFT RIGHT COUNT 2 BULK → *2 $1 h $1 i
            LMOVEM l m RIGHT LEFT COUNT 2 OBO → *2 $1 p $1 q
            LMOVEM l m RIGHT LEFT COUNT 2 BULK → *2 $1 n $1 o
            LMOVEM l m RIGHT RIGHT COUNT 2 OBO → *2 $1 m $1 l
            LMOVEM l m RIGHT RIGHT COUNT 2 BULK → *2 $1 j $1 k
            EXISTS l → :0
            LRANGE m 0 -1 → *17 $1 n $1 o $1 p $1 q $1 d $1 e $1 c $1 b $1 a $1 f $1 g $1 h $1 i $1 m $1 l $1 j $1 k
            LMOVEM l m LEFT LEFT → *-1
            LMOVEM m l LEFT LEFT EXACTLY 18 BULK → *-1
            RPUSH r a b c → :3
            LMOVEM r r LEFT RIGHT COUNT 2 BULK → *2 $1 a $1 b
            LMOVEM r r LEFT LEFT EXACTLY 3 OBO → *3 $1 b $1 a $1 c
            LMOVEM r r RIGHT LEFT COUNT 9 OBO → *3 $1 b $1 a $1 c
            LRANGE r 0 -1 → *3 $1 b $1 a $1 c
            SET s v → +OK
            LMOVEM r s LEFT LEFT → -WRONGTYPE Operation against a key holding the wrong kind of value
            LMOVEM s r LEFT LEFT → -WRONGTYPE Operation against a key holding the wrong kind of value
            LMOVEM r s LEFT LEFT EXACTLY 4 OBO → *-1
            LMOVEM r m UP LEFT → -ERR syntax error
            LMOVEM r m LEFT LEFT COUNT 1 → -ERR syntax error
            LMOVEM r m LEFT LEFT COUNT 0 OBO → -ERR count should be greater than 0
            LMOVEM r m LEFT LEFT SOME 1 OBO → -ERR syntax error
            LMOVEM r m LEFT LEFT COUNT 1 ALL → -ERR syntax error
            BLMOVEM r m LEFT LEFT 0.01 EXACTLY 4 BULK → *-1
            BLMOVEM r m LEFT LEFT 0 COUNT 4 BULK → *3 $1 b $1 a $1 c
            EXISTS r → :0
            """
        },
        {
            "counting unions and differences", """
            SADD a 1 2 3 4 → :4
            SADD b 3 4 5 → :3
            SUNIONCARD 2 a b → :5
            SUNIONCARD 3 a a none → :4
            SUNIONCARD 2 a b LIMIT 2 → :2
            SUNIONCARD 2 a b APPROX LIMIT 0 → :5
            SDIFFCARD 2 a b → :2
            SDIFFCARD 2 b a → :1
            SDIFFCARD 2 a a → :0
            SDIFFCARD 2 none a → :0
            SDIFFCARD 1 a LIMIT 3 → :3
            SDIFFCARD 1 a APPROX → -ERR syntax error
            SUNIONCARD 0 a → -ERR numkeys should be greater than 0
            SUNIONCARD 3 a b → -ERR Number of keys can't be greater than number of args
            SUNIONCARD 1 a LIMIT -1 → -ERR LIMIT can't be negative
            SET s v → +OK
            SUNIONCARD 2 a s LIMIT 1 → -WRONGTYPE Operation against a key holding the wrong kind of value
            SDIFFCARD 2 none s → -WRONGTYPE Operation against a key holding the wrong kind of value
            """
        },
        {
            "limits over all streams", """
            XADD a 1 f v → $3 1-0
            XADD a 2 f v → $3 2-0
            XADD b 3 f v → $3 3-0
            XADD b 4 f v → $3 4-0
            XREAD MAXCOUNT 1 STREAMS a b 0 0 → *1 *2 $1 a *1 *2 $3 1-0 *2 $1 f $1 v
            XREAD MAXCOUNT 3 STREAMS a b 0 0 → *2 *2 $1 a *2 *2 $3 1-0 *2 $1 f $1 v *2 $3 2-0 *2 $1 f $1 v *2 $1 b
                *1 *2 $3 3-0 *2 $1 f $1 v
            XREAD COUNT 1 MAXCOUNT 3 STREAMS a b 0 0 → *2 *2 $1 a *1 *2 $3 1-0 *2 $1 f $1 v *2 $1 b *1 *2 $3 3-0 *2
                $1 f $1 v
            XREAD MAXCOUNT 1 STREAMS a b + + → *1 *2 $1 a *1 *2 $3 2-0 *2 $1 f $1 v
            XREAD MAXSIZE 1 STREAMS a b 0 0 → *1 *2 $1 a *1 *2 $3 1-0 *2 $1 f $1 v
            XREAD MAXSIZE 50 STREAMS a b 0 0 → *1 *2 $1 a *2 *2 $3 1-0 *2 $1 f $1 v *2 $3 2-0 *2 $1 f $1 v
            XREAD MAXCOUNT 1 STREAMS a b 0 x → -ERR Invalid stream ID specified as stream command argument
            XREAD MAXCOUNT 0 STREAMS a 0 → -ERR MAXCOUNT must be a positive integer
            XREAD MAXSIZE -1 STREAMS a 0 → -ERR MAXSIZE must be a positive integer
            XREAD COUNT 2 MAXCOUNT 1 STREAMS a 0 → -ERR MAXCOUNT must be greater than or equal to COUNT
            XGROUP CREATE a g 0 → +OK
            XGROUP CREATE b g 0 → +OK
            XREADGROUP GROUP g c MAXCOUNT 1 STREAMS a b > > → *1 *2 $1 a *1 *2 $3 1-0 *2 $1 f $1 v
            XINFO CONSUMERS b g → *0
            XREADGROUP GROUP g c MAXCOUNT 2 STREAMS a b > > → *2 *2 $1 a *1 *2 $3 2-0 *2 $1 f $1 v *2 $1 b *1 *2 $3
                3-0 *2 $1 f $1 v
            XPENDING b g → *4 :1 $3 3-0 $3 3-0 *1 *2 $1 c $1 1
            XREADGROUP GROUP g c MAXSIZE 1 STREAMS a b 0 0 → *1 *2 $1 a *1 *2 $3 1-0 *2 $1 f $1 v
            XREADGROUP GROUP g c MAXCOUNT 2 STREAMS b a 0 0 → *2 *2 $1 b *1 *2 $3 3-0 *2 $1 f $1 v *2 $1 a *1 *2 $3
                1-0 *2 $1 f $1 v
            """
        },
    };

    /// <summary>The replies of Valkey.</summary>
    public static TheoryData<string, string> ValkeyTables { get; } = new()
    {
        {
            "deleting by value", """
            SET k v → +OK
            DELIFEQ k w → :0
            DELIFEQ k v → :1
            DELIFEQ k v → :0
            SET n 10 → +OK
            DELIFEQ n 010 → :0
            DELIFEQ n 10 → :1
            SADD s v → :1
            DELIFEQ s v → -WRONGTYPE Operation against a key holding the wrong kind of value
            EXISTS k n s → :1
            """
        },
        {
            "conditions on the key of a hash", """
            HSETEX h XX FIELDS 1 a 1 → :0
            HSETEX h NX FXX FIELDS 1 a 1 → :0
            EXISTS h → :0
            HSETEX h NX EX 100 FIELDS 1 a 1 → :1
            HSETEX h NX FIELDS 1 b 2 → :0
            HSETEX h XX FNX FIELDS 1 a 2 → :0
            HSETEX h FNX XX XX FIELDS 1 b 2 → :1
            HSETEX h NX XX FIELDS 1 a 1 → -ERR syntax error
            HMGET h a b → *2 $1 1 $1 2
            SET s v → +OK
            HSETEX s NX FIELDS 1 a 1 → -WRONGTYPE Operation against a key holding the wrong kind of value
            """
        },
    };

    [Theory]
    [MemberData(nameof(RedisTables))]
    [MemberData(nameof(ValkeyTables))]
    public void Replies_match_those_of_the_server_that_has_the_command(string subject, string table) =>
        CommandHarness.AssertReplies(subject, table);
}
