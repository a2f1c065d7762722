namespace KvStore.Tests.Redis;

/// <summary>Runs the reply tables of the core commands against the leader of a cluster.</summary>
[Collection(FlushableCluster.Name)]
public sealed class CommandTests(FlushableCluster cluster)
{
    /// <summary>The subject and the text of each <see cref="ReplyTable"/>.</summary>
    public static TheoryData<string, string> ReplyTables { get; } = new()
    {
        {
            "strings", """
            GET a → $-1
            SET a 1 → +OK
            GET a → $1 1
            gEt a → $1 1
            SET a "" → +OK
            GET a → $0
            SET a "two words" → +OK
            GET a → $9 two words
            STRLEN a → :9
            STRLEN none → :0
            GETRANGE a 0 2 → $3 two
            GETRANGE a -5 -1 → $5 words
            GETRANGE a 4 100 → $5 words
            GETRANGE a 5 3 → $0
            GETRANGE a -100 1 → $2 tw
            GETRANGE a -1 -100 → $0
            GETRANGE none 0 -1 → $0
            GETRANGE a x 1 → -ERR value is not an integer or out of range
            SUBSTR a 0 2 → $3 two
            APPEND a ! → :10
            APPEND b new → :3
            GET b → $3 new
            GETSET b newer → $3 new
            GETSET c first → $-1
            GETDEL b → $5 newer
            GETDEL b → $-1
            TYPE a → +string
            TYPE b → +none
            MGET a b c → *3 $10 two words! $-1 $5 first
            EXISTS a b c a → :3
            TOUCH a b → :1
            DEL a b c a → :2
            UNLINK a → :0
            MSET a 1 b 2 → +OK
            MGET a b → *2 $1 1 $1 2
            MSETNX b 3 c 3 → :0
            MSETNX c 3 d 4 → :1
            MGET a b c d → *4 $1 1 $1 2 $1 3 $1 4
            MSET a 1 b → -ERR wrong number of arguments for 'mset' command
            SETNX a 9 → :0
            SETNX e 5 → :1
            SETRANGE a 1 23 → :3
            GET a → $3 123
            SETRANGE a 1 "" → :3
            SETRANGE a -1 x → -ERR offset is out of range
            RENAME a f → +OK
            RENAME a f → -ERR no such key
            RENAME f f → +OK
            RENAMENX f e → :0
            RENAMENX f g → :1
            COPY g e → :0
            COPY g e REPLACE → :1
            COPY none e → :0
            COPY g g → -ERR source and destination objects are the same
            COPY g e FOO → -ERR syntax error
            MGET a e f g → *4 $-1 $3 123 $-1 $3 123
            """
        },
        { "sets", SetTests.Replies },
        { "sorted sets: scores", SortedSetTests.Scores },
        { "sorted sets: ranges", SortedSetTests.Ranges },
        { "sorted sets: lexicographic ranges", SortedSetTests.LexRanges },
        { "sorted sets: pops and sampling", SortedSetTests.PopsAndSampling },
        { "sorted sets: union, intersection and difference", SortedSetTests.SetAlgebra },
        { "geospatial indexes", GeoTests.Replies },
        {
            "SET options", """
            SET a 1 XX → $-1
            SET a 1 NX → +OK
            SET a 2 NX → $-1
            SET a 2 XX → +OK
            SET a 3 GET → $1 2
            SET a 4 XX GET → $1 3
            SET a 5 NX GET → $1 4
            SET b 1 GET → $-1
            SET c 1 XX GET → $-1
            MGET a b c → *3 $1 4 $1 1 $-1
            SET a 1 NX XX → -ERR syntax error
            SET a 1 FOO → -ERR syntax error
            SET a 1 EX → -ERR syntax error
            SET a 1 EX 10 PX 10 → -ERR syntax error
            SET a 1 EX 10 KEEPTTL → -ERR syntax error
            SET a 1 EX x → -ERR value is not an integer or out of range
            SET a 1 EX 0 → -ERR invalid expire time in 'set' command
            SET a 1 PX -1 → -ERR invalid expire time in 'set' command
            SET a 1 EX 9223372036854775807 → -ERR invalid expire time in 'set' command
            SET a 1 PXAT 9223372036854775807 → +OK
            SET a → -ERR wrong number of arguments for 'set' command
            """
        },
        {
            "counters", """
            INCR n → :1
            INCRBY n 41 → :42
            DECR n → :41
            DECRBY n 50 → :-9
            GET n → $2 -9
            INCRBY n x → -ERR value is not an integer or out of range
            INCRBY n 1.5 → -ERR value is not an integer or out of range
            SET n 9223372036854775807 → +OK
            INCR n → -ERR increment or decrement would overflow
            SET n -9223372036854775808 → +OK
            DECR n → -ERR increment or decrement would overflow
            DECRBY n -9223372036854775808 → -ERR decrement would overflow
            SET n " 1" → +OK
            INCR n → -ERR value is not an integer or out of range
            SET n 007 → +OK
            INCR n → -ERR value is not an integer or out of range
            SET n +7 → +OK
            INCR n → -ERR value is not an integer or out of range
            SET n "" → +OK
            INCR n → -ERR value is not an integer or out of range
            INCRBYFLOAT m 1.5 → $3 1.5
            INCRBYFLOAT m -0.25 → $4 1.25
            INCRBYFLOAT m 5e1 → $5 51.25
            INCRBYFLOAT m 0.75 → $2 52
            INCRBYFLOAT m x → -ERR value is not a valid float
            INCRBYFLOAT m +inf → -ERR increment would produce NaN or Infinity
            """
        },
        {
            "expiry", """
            TTL a → :-2
            PTTL a → :-2
            EXPIRE a 10 → :0
            SET a 1 → +OK
            TTL a → :-1
            EXPIRETIME a → :-1
            PERSIST a → :0
            EXPIRE a 100 → :1
            TTL a → :100
            EXPIRE a 200 NX → :0
            EXPIRE a 50 GT → :0
            EXPIRE a 200 GT → :1
            EXPIRE a 300 LT → :0
            EXPIRE a 150 LT → :1
            TTL a → :150
            EXPIRE a 150 XX → :1
            INCR a → :2
            TTL a → :150
            APPEND a 0 → :2
            TTL a → :150
            SET a 1 KEEPTTL → +OK
            TTL a → :150
            SET a 1 → +OK
            TTL a → :-1
            EXPIRE a 10 GT → :0
            EXPIRE a 10 LT → :1
            GETEX a PERSIST → $1 1
            TTL a → :-1
            GETEX a EX 77 → $1 1
            TTL a → :77
            GETEX a → $1 1
            TTL a → :77
            GETEX a EX 0 → -ERR invalid expire time in 'getex' command
            GETEX a FOO → -ERR syntax error
            PERSIST a → :1
            SETEX a 100 2 → +OK
            TTL a → :100
            SETEX a 0 2 → -ERR invalid expire time in 'setex' command
            PSETEX a 100000 3 → +OK
            TTL a → :100
            PSETEX a -5 3 → -ERR invalid expire time in 'psetex' command
            EXPIREAT a 33177117420 → :1
            EXPIRETIME a → :33177117420
            PEXPIRETIME a → :33177117420000
            PEXPIREAT a 33177117420123 → :1
            PEXPIRETIME a → :33177117420123
            PEXPIRE a 100000 → :1
            TTL a → :100
            SET a 1 EXAT 33177117420 → +OK
            EXPIRETIME a → :33177117420
            EXPIRE a x → -ERR value is not an integer or out of range
            EXPIRE a 9223372036854775807 → -ERR invalid expire time in 'expire' command
            EXPIRE a 10 NX XX → -ERR NX and XX, GT or LT options at the same time are not compatible
            EXPIRE a 10 LT GT → -ERR GT and LT options at the same time are not compatible
            EXPIRE a 10 FOO → -ERR Unsupported option FOO
            EXPIRE a -1 → :1
            EXISTS a → :0
            SET b 1 PXAT 1 → +OK
            SET b 2 KEEPTTL GET → $-1
            """
        },
        {
            "lists", """
            LPUSH l b a → :2
            RPUSH l c d → :4
            LRANGE l 0 -1 → *4 $1 a $1 b $1 c $1 d
            LRANGE l 5 9 → *0
            LRANGE none 0 -1 → *0
            LRANGE l x 1 → -ERR value is not an integer or out of range
            LPUSHX none a → :0
            RPUSHX l e → :5
            LLEN l → :5
            LLEN none → :0
            LINDEX l -1 → $1 e
            LINDEX l 5 → $-1
            LSET l 0 A → +OK
            LSET l 9 A → -ERR index out of range
            LSET none 0 A → -ERR no such key
            LPOP l → $1 A
            RPOP l 2 → *2 $1 e $1 d
            LPOP l 0 → *0
            LPOP none → $-1
            LPOP none 1 → *-1
            LPOP l -1 → -ERR value is out of range, must be positive
            LPOP l 1 2 → -ERR wrong number of arguments for 'lpop' command
            LINSERT l BEFORE c x → :3
            LINSERT l AFTER none x → :-1
            LINSERT none AFTER a x → :0
            LINSERT l BESIDE c x → -ERR syntax error
            RPUSH l b x → :5
            LPOS l x → :1
            LPOS l x RANK -1 → :4
            LPOS l x RANK 3 → $-1
            LPOS l x COUNT 0 → *2 :1 :4
            LPOS l x COUNT 1 RANK -1 → *1 :4
            LPOS l x COUNT 0 MAXLEN 3 → *1 :1
            LPOS none x COUNT 0 → *0
            LPOS l x COUNT -1 → -ERR COUNT can't be negative
            LPOS l x MAXLEN -1 → -ERR MAXLEN can't be negative
            LPOS l x RANK → -ERR syntax error
            LREM l -1 x → :1
            LREM l 0 b → :2
            LRANGE l 0 -1 → *2 $1 x $1 c
            LMOVE l m LEFT RIGHT → $1 x
            RPOPLPUSH l m → $1 c
            RPOPLPUSH l m → $-1
            LMOVE m m LEFT RIGHT → $1 c
            LMOVE m m LEFT UP → -ERR syntax error
            LRANGE m 0 -1 → *2 $1 x $1 c
            LMPOP 2 l m RIGHT COUNT 5 → *2 $1 m *2 $1 c $1 x
            LMPOP 2 l m LEFT → *-1
            LMPOP 0 l LEFT → -ERR numkeys should be greater than 0
            LMPOP 2 l LEFT → -ERR syntax error
            LMPOP 1 l LEFT COUNT 0 → -ERR count should be greater than 0
            RPUSH l a b c d → :4
            LTRIM l 1 -2 → +OK
            LRANGE l 0 -1 → *2 $1 b $1 c
            LTRIM l 2 1 → +OK
            EXISTS l → :0
            RPUSH l a b c → :3
            LRANGE l 9223372036854775807 -100 → *0
            LTRIM l 9223372036854775807 -100 → +OK
            EXISTS l → :0
            SET s 1 → +OK
            LPUSH s a → -WRONGTYPE Operation against a key holding the wrong kind of value
            """
        },
        {
            "blocking commands", """
            RPUSH l a b c d e → :5
            BLPOP none l 0 → *2 $1 l $1 a
            BRPOP l 0 → *2 $1 l $1 e
            BLMOVE l m LEFT RIGHT 0 → $1 b
            BRPOPLPUSH l m 0 → $1 d
            BLMPOP 0 2 none m LEFT COUNT 9 → *2 $1 m *2 $1 d $1 b
            BLPOP none 0.01 → *-1
            BLMOVE none m LEFT LEFT 0.01 → *-1
            BLMPOP 0.01 1 none LEFT → *-1
            BLPOP l x → -ERR timeout is not a float or out of range
            BLPOP l -1 → -ERR timeout is negative
            BLMPOP 0 0 l LEFT → -ERR numkeys should be greater than 0
            SET s 1 → +OK
            BLPOP s 0 → -WRONGTYPE Operation against a key holding the wrong kind of value
            MULTI → +OK
            BLPOP none 0 → +QUEUED
            BRPOPLPUSH none m 0 → +QUEUED
            EXEC → *2 *-1 $-1
            CLIENT UNBLOCK 99999 → :0
            CLIENT UNBLOCK 99999 FOO → -ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR
            """
        },
        {
            "keyspace", """
            DBSIZE → :0
            RANDOMKEY → $-1
            SCAN 0 → *2 $1 0 *0
            SET key:1 1 → +OK
            RANDOMKEY → $5 key:1
            KEYS * → *1 $5 key:1
            KEYS key:? → *1 $5 key:1
            KEYS "k[a-f]y:[^2]" → *1 $5 key:1
            KEYS "k[e" → *0
            KEYS k*y*1 → *1 $5 key:1
            KEYS k*y*2 → *0
            KEYS key:\* → *0
            SCAN 0 MATCH key* COUNT 100 → *2 $1 0 *1 $5 key:1
            SCAN 0 TYPE string → *2 $1 0 *1 $5 key:1
            SCAN 0 TYPE hash → *2 $1 0 *0
            SCAN 0 COUNT 0 → -ERR syntax error
            SCAN 0 COUNT x → -ERR value is not an integer or out of range
            SCAN 0 FOO 1 → -ERR syntax error
            SCAN x → -ERR invalid cursor
            MULTI → +OK
            SET key:2 1 → +QUEUED
            DBSIZE → +QUEUED
            KEYS *2 → +QUEUED
            EXEC → *3 +OK :2 *1 $5 key:2
            EVAL "redis.call('set', 'key:3', 1) return redis.call('keys', '*:3')" 0 → *1 $5 key:3
            EVAL "return redis.call('scan', 0, 'match', 'key:1')" 0 → *2 $1 0 *1 $5 key:1
            EVAL "return redis.call('del', unpack(redis.call('keys', KEYS[1])))" 1 key:* → :3
            DBSIZE → :0
            FLUSHALL → +OK
            SET a 1 → +OK
            FLUSHDB ASYNC → +OK
            FLUSHDB FOO → -ERR syntax error
            DBSIZE → :0
            """
        },
        {
            "transactions", """
            EXEC → -ERR EXEC without MULTI
            DISCARD → -ERR DISCARD without MULTI
            MULTI → +OK
            EXEC → *0
            MULTI → +OK
            SET a 1 → +QUEUED
            INCR a → +QUEUED
            GET a → +QUEUED
            GET none → +QUEUED
            PING → +QUEUED
            EXEC → *5 +OK :2 $1 2 $-1 +PONG
            MULTI → +OK
            SET a x → +QUEUED
            INCR a → +QUEUED
            SET b 1 → +QUEUED
            EXEC → *3 +OK -ERR value is not an integer or out of range +OK
            MULTI → +OK
            MULTI → -ERR MULTI calls can not be nested
            SET a 2 → +QUEUED
            WATCH a → -ERR WATCH inside MULTI is not allowed
            DISCARD → +OK
            MULTI → +OK
            SET a 2 → +QUEUED
            SET a → -ERR wrong number of arguments for 'set' command
            EXEC → -EXECABORT Transaction discarded because of previous errors.
            GET a → $1 x
            WATCH a none → +OK
            MULTI → +OK
            SET a 3 → +QUEUED
            EXEC → *1 +OK
            WATCH a → +OK
            SET a 4 → +OK
            MULTI → +OK
            SET a 5 → +QUEUED
            EXEC → *-1
            WATCH none → +OK
            SET none 1 → +OK
            DEL none → :1
            MULTI → +OK
            PING → +QUEUED
            EXEC → *-1
            WATCH none → +OK
            SET none 4 → +OK
            UNWATCH → +OK
            MULTI → +OK
            SET a 5 → +QUEUED
            EXEC → *1 +OK
            GET a → $1 5
            DEL none → :1
            """
        },
        {
            "connection", """
            PING → +PONG
            PING hello → $5 hello
            PING a b → -ERR wrong number of arguments for 'ping' command
            ECHO hello → $5 hello
            SELECT 0 → +OK
            SELECT 1000 → -ERR DB index is out of range
            SELECT x → -ERR value is not an integer or out of range
            CLIENT GETNAME → $-1
            CLIENT SETNAME me → +OK
            CLIENT GETNAME → $2 me
            CLIENT SETNAME "a b" → -ERR Client names cannot contain spaces, newlines or special characters.
            CLIENT FOO → -ERR unknown subcommand 'FOO'. Try CLIENT HELP.
            CONFIG FOO → -ERR unknown subcommand 'FOO'. Try CONFIG HELP.
            CONFIG GET maxmemory-p* → *2 $16 maxmemory-policy $10 noeviction
            CONFIG GET none → *0
            COMMAND INFO none → *1 $-1
            CLUSTER INFO → -ERR This instance has cluster support disabled
            FOO → -ERR unknown command 'FOO'
            FOO a "b c" → -ERR unknown command 'FOO', with args beginning with: 'a' 'b c'
            GET → -ERR wrong number of arguments for 'get' command
            AUTH x → -ERR AUTH <password> called without any password configured for the default user. Are you sure
                your configuration is correct?
            AUTH default x → +OK
            AUTH other x → -WRONGPASS invalid username-password pair or user is disabled.
            WAIT x 0 → -ERR value is not an integer or out of range
            WAIT 0 x → -ERR timeout is not an integer or out of range
            WAIT 0 -1 → -ERR timeout is negative
            HELLO x → -ERR Protocol version is not an integer or out of range
            HELLO 4 → -NOPROTO unsupported protocol version
            HELLO 2 FOO → -ERR Syntax error in HELLO option 'FOO'
            HELLO 3 AUTH default → -ERR Syntax error in HELLO option 'AUTH'
            RESET → +RESET
            QUIT → +OK
            GET a → (closed)
            """
        },
    };

    [Theory]
    [MemberData(nameof(ReplyTables))]
    public async Task Replies_match_those_of_Redis(string subject, string table) =>
        await ReplyTable.AssertRepliesAsync(cluster.GetRedisPort("leader"), subject, table);
}
