namespace KvStore.Tests.Redis;

/// <summary>The commands and options that were added in Redis 7.4 and later, and assorted edge cases.</summary>
public sealed class NewerCommandTests
{
    /// <summary>The subject and the text of each <see cref="ReplyTable"/>.</summary>
    public static TheoryData<string, string> ReplyTables { get; } = new()
    {
        {
            "field expiry", """
            HSET h a 1 b 2 c 3 d 4 → :4
            HEXPIRE none 10 FIELDS 2 a b → *2 :-2 :-2
            HEXPIRE h 10 FIELDS 3 a b x → *3 :1 :1 :-2
            HTTL h FIELDS 4 a b c x → *4 :10 :10 :-1 :-2
            HTTL none FIELDS 1 a → *1 :-2
            HEXPIRE h 10 NX FIELDS 2 a c → *2 :0 :1
            HEXPIRE h 5 GT FIELDS 2 a d → *2 :0 :0
            HEXPIRE h 20 GT FIELDS 1 a → *1 :1
            HEXPIRE h 5 LT FIELDS 2 a d → *2 :1 :1
            HEXPIRE h 10 FIELDS 2 a b XX → *2 :1 :1
            HTTL h FIELDS 4 a b c d → *4 :10 :10 :10 :5
            HPEXPIREAT h 70368744177663 FIELDS 1 a → *1 :1
            HPEXPIRETIME h FIELDS 2 a x → *2 :70368744177663 :-2
            HEXPIREAT h 70368744177 FIELDS 1 a → *1 :1
            HPEXPIRETIME h FIELDS 1 a → *1 :70368744177000
            HPEXPIREAT h 70368744177100 FIELDS 1 a → *1 :1
            HEXPIRETIME h FIELDS 1 a → *1 :70368744178
            HPERSIST h FIELDS 3 a x a → *3 :1 :-2 :-1
            HPERSIST none FIELDS 1 a → *1 :-2
            HEXPIRE h 0 FIELDS 2 a a → *2 :2 :-2
            HPEXPIREAT h 1 FIELDS 2 b c → *2 :2 :2
            HGETALL h → *2 $1 d $1 4
            HLEN h → :1
            HEXPIREAT h 0 FIELDS 1 d → *1 :2
            EXISTS h → :0
            """
        },
        {
            "hexadecimal floats", """
            ZADD z 0x10 a 0x1.8p1 b -0X.8 c 0x1.00000000000008000000001 d → :4
            ZRANGE z 0 -1 WITHSCORES → *8 $1 c $4 -0.5 $1 d $18 1.0000000000000002 $1 b $1 3 $1 a $2 16
            ZCOUNT z (0x3 0xfF → :1
            ZADD z 0x a → -ERR value is not a valid float
            ZADD z 0x. a → -ERR value is not a valid float
            ZADD z 0x1p a → -ERR value is not a valid float
            ZADD z 0x1.2.3 a → -ERR value is not a valid float
            ZADD z 0x1p9999 a → -ERR value is not a valid float
            INCRBYFLOAT f 0x1.8 → $3 1.5
            """
        },
        {
            "a group's read counter after trimming", """
            XGROUP CREATE s g $ MKSTREAM → +OK
            XADD s 1 f v → $3 1-0
            XREADGROUP GROUP g c NOACK STREAMS s > → *1 *2 $1 s *1 *2 $3 1-0 *2 $1 f $1 v
            XADD s 2 f v → $3 2-0
            XADD s MAXLEN 1 3 f v → $3 3-0
            XREADGROUP GROUP g c NOACK STREAMS s > → *1 *2 $1 s *1 *2 $3 3-0 *2 $1 f $1 v
            XINFO GROUPS s → *1 *12 $4 name $1 g $9 consumers :1 $7 pending :0 $17 last-delivered-id $3 3-0
                $12 entries-read :3 $3 lag :0
            """
        },
        {
            "XSETID and the highest deleted ID", """
            XADD s 6-1 f v → $3 6-1
            XDEL s 6-1 → :1
            XSETID s 2-0 MAXDELETEDID 1-0 →
                -ERR The ID specified in XSETID is smaller than current max_deleted_entry_id
            XSETID s 7-0 MAXDELETEDID 0-0 → +OK
            XSETID s 2-0 → -ERR The ID specified in XSETID is smaller than current max_deleted_entry_id
            XSETID s 7-0 MAXDELETEDID 1-0 → +OK
            XSETID s 2-0 → +OK
            """
        },
        {
            "field TTLs after writes, COPY and RENAME", """
            HSET h a 1 b 2 c 3 d 4 → :4
            HEXPIRE h 100 FIELDS 4 a b c d → *4 :1 :1 :1 :1
            HSET h a 5 → :0
            HINCRBY h b 5 → :7
            HINCRBYFLOAT h c 0.5 → $3 3.5
            HSETNX h d 5 → :0
            HTTL h FIELDS 4 a b c d → *4 :-1 :100 :100 :100
            COPY h i → :1
            RENAME h j → +OK
            HTTL i FIELDS 2 a b → *2 :-1 :100
            HTTL j FIELDS 2 a b → *2 :-1 :100
            HDEL i b → :1
            HSET i b 1 → :1
            HTTL i FIELDS 1 b → *1 :-1
            HTTL j FIELDS 1 b → *1 :100
            """
        },
        {
            "HSETEX, HGETEX and HGETDEL", """
            HSETEX h FIELDS 2 a 1 b 2 → :1
            HSETEX h EX 10 FIELDS 2 a 1 b 2 → :1
            HSETEX h KEEPTTL FIELDS 1 a 3 → :1
            HTTL h FIELDS 2 a b → *2 :10 :10
            HSETEX h FIELDS 1 a 3 → :1
            HTTL h FIELDS 2 a b → *2 :-1 :10
            HSETEX h FNX FIELDS 2 a 4 c 4 → :0
            HSETEX h FNX FIELDS 2 c 4 d 4 → :1
            HSETEX h FXX FIELDS 2 c 5 e 5 → :0
            HSETEX h FXX FIELDS 2 c 5 d 5 → :1
            HSETEX h PXAT 1 FIELDS 2 c 5 new 5 → :1
            HSETEX none PXAT 1 FIELDS 1 a 1 → :1
            EXISTS none → :0
            HMGET h a b c d e new → *6 $1 3 $1 2 $-1 $1 5 $-1 $-1
            HSETEX h FIELDS 1 d 6 EX 10 → :1
            HTTL h FIELDS 1 d → *1 :10
            HGETEX h FIELDS 2 a x → *2 $1 3 $-1
            HGETEX h EX 10 FIELDS 2 a x → *2 $1 3 $-1
            HTTL h FIELDS 1 a → *1 :10
            HGETEX h PERSIST FIELDS 2 a x → *2 $1 3 $-1
            HTTL h FIELDS 1 a → *1 :-1
            HGETEX h EX 0 FIELDS 2 a a → *2 $1 3 $-1
            HGETEX none FIELDS 1 a → *1 $-1
            HGETDEL h FIELDS 3 d x d → *3 $1 6 $-1 $-1
            HGETDEL none FIELDS 1 a → *1 $-1
            HGETALL h → *2 $1 b $1 2
            HGETDEL h FIELDS 1 b → *1 $1 2
            EXISTS h → :0
            """
        },
        {
            "field expiry errors", """
            HSET h a 1 b 2 → :2
            SET s 1 → +OK
            HEXPIRE s 10 FIELDS 1 a → -WRONGTYPE Operation against a key holding the wrong kind of value
            HSETEX s FIELDS 1 a 1 → -WRONGTYPE Operation against a key holding the wrong kind of value
            HEXPIRE h 5 NX XX FIELDS 1 a → -ERR Multiple condition flags specified
            HEXPIRE h 5 FIELDS 3 a b → -ERR wrong number of arguments
            HEXPIRE h 5 FIELDS 1 a b → -ERR unknown argument: b
            HEXPIRE h 5 FIELDS 0 a → -ERR Parameter `numFields` should be greater than 0
            HEXPIRE h 5 FIELDS 1 a FIELDS 1 b → -ERR FIELDS keyword specified multiple times
            HEXPIRE h 5 NX NX NX → -ERR missing FIELDS argument
            HEXPIRE h x FIELDS 1 a → -ERR value is not an integer or out of range
            HEXPIRE h -1 FIELDS 1 a → -ERR invalid expire time, must be >= 0
            HPEXPIREAT h 70368744177664 FIELDS 1 a → -ERR invalid expire time in 'hpexpireat' command
            HTTL h FIELDS 0 a → -ERR Number of fields must be a positive integer
            HTTL h FIELDS 2 a → -ERR The `numfields` parameter must match the number of arguments
            HTTL h FOO 1 a → -ERR Mandatory argument FIELDS is missing or not at the right position
            HSETEX h FNX FXX FIELDS 1 a 1 → -ERR Only one of FXX or FNX arguments can be specified
            HSETEX h EX 1 KEEPTTL FIELDS 1 a 1
                → -ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified
            HSETEX h EX 9223372036854775807 FIELDS 1 a 1 → -ERR invalid expire time in 'hsetex' command
            HSETEX h FIELDS 2 a 1 → -ERR wrong number of arguments
            HSETEX h FIELDS 0 a 1 → -ERR invalid number of fields
            HSETEX h FOO FIELDS 1 a 1 → -ERR unknown argument: FOO
            HGETEX h PERSIST EX 1 FIELDS 1 a
                → -ERR Only one of EX, PX, EXAT, PXAT or PERSIST arguments can be specified
            HGETEX h KEEPTTL FIELDS 1 a → -ERR unknown argument: KEEPTTL
            """
        },
        {
            "edge cases", """
            RPUSH l 3 1 2 → :3
            SORT l BY nosort DESC → *3 $1 2 $1 1 $1 3
            XADD x 1-0 a b → $3 1-0
            XTRIM x MAXLEN ~ 0 → :1
            ZADD a .1 m 1 x 1 y → :3
            ZADD b .2 m 1 x → :2
            ZADD c .3 m → :1
            ZUNION 3 a b c WITHSCORES → *6 $1 m $3 0.6 $1 y $1 1 $1 x $1 2
            ZADD e inf m → :1
            ZADD e NX INCR -inf m → $-1
            ZADD f -inf m → :1
            ZINTER 2 e f WEIGHTS 1 0 WITHSCORES → *2 $1 m $1 0
            ZADD d 1e-5 a 1.5e-7 b 1e19 c 1.5e22 d 123456789.125 e 1e18 f → :6
            ZRANGE d 0 -1 WITHSCORES → *12 $1 b $6 1.5e-7 $1 a $7 0.00001 $1 e $13 123456789.125 $1 f
                $19 1000000000000000000 $1 c $5 1e+19 $1 d $7 1.5e+22
            RPUSH i inf -inf 1 → :3
            SORT i → *3 $4 -inf $1 1 $3 inf
            EVAL "return 0/0" 0 → :-9223372036854775808
            EVAL "return {1e300, -1/0, 2^53}" 0 → *3 :-9223372036854775808 :-9223372036854775808 :9007199254740992
            EVAL "return {tostring(0/0), tonumber('inf') == 1/0, #{1, nil, 3}}" 0 → *3 $4 -nan :1 :3
            EVAL "return {tostring(tonumber('nan')), tostring(tonumber('-nan'))}" 0 → *2 $3 nan $4 -nan
            EVAL "return {type(rawget({}, nil)), rawget({5}, 1), (pcall(string.format, '%s', {}))}" 0
                → *3 $3 nil :5 $-1
            EVAL "return {tonumber('+1f', 16), tonumber('0x1f', 16), tostring(tonumber('-1', 2))}" 0
                → *3 :31 :31 $18 1.844674407371e+19
            EVAL "for i = 1, 150 do redis.call('XADD', 'many', '*', 'a', 'b') end" 0 → $-1
            XTRIM many MAXLEN ~ 140 KEEPREF → :0
            XTRIM many MAXLEN ~ 140 LIMIT 2 ACKED → :0
            XTRIM many MAXLEN ~ 140 ACKED → :10
            XGROUP CREATE many g $ → +OK
            EVAL "return type(redis.pcall('XCLAIM', 'many', 'g', 'c', 0, '1-1', 'IDLE', 'x', 'TIME', 1).err)" 0
                → $6 string
            EVAL "return {#string.match('ab', 'c*', 9), #string.sub('abc', 255, -1/0), (string.find('ab', '', 9))}" 0
                → *3 :0 :0 :3
            EVAL "return {table.maxn({}), table.maxn({[7] = 1})}" 0 → *2 :0 :7
            EVAL "return redis.call('BLPOP', 'none', 0)" 0 → $-1
            GETEX none EX 0 → $-1
            GETBIT none 8388608 → :0
            GETBIT none 4294967296 → -ERR bit offset is not an integer or out of range
            BITFIELD_RO none GET u8 4294967288 → *1 :0
            GEOADD g 180 38.115556 m → :1
            ZSCORE g m → $17 10225531505430528
            GEOPOS g m none → *2 *2 $3 180 $16 38.1155563954963 *-1
            GEOSEARCH g FROMMEMBER m BYRADIUS 1 m WITHCOORD → *1 *2 $1 m *2 $3 180 $16 38.1155563954963
            """
        },
        {
            "value conditions and digests", """
            SET a 1 → +OK
            SET a 2 IFEQ 1 → +OK
            SET a 3 IFEQ 1 → $-1
            SET a 3 IFEQ 1 GET → $1 2
            SET a 3 IFNE 1 GET → $1 2
            SET a 4 IFNE 3 → $-1
            SET a 4 IFEQ 3 EX 100 → +OK
            TTL a → :100
            SET a 5 IFEQ 4 KEEPTTL → +OK
            TTL a → :100
            SET b 1 IFEQ 1 → $-1
            SET b 1 IFNE 1 → +OK
            SET a 1 XX IFEQ 5 → -ERR syntax error
            SET a 1 IFEQ 5 IFNE 5 → -ERR syntax error
            SET a 1 IFEQ → -ERR syntax error
            SET a 1 IFEQ 5 NX → $-1
            SET a foobar → +OK
            DIGEST a → $16 d78fda63144c5c84
            DIGEST none → $-1
            SET a x IFDEQ 0000000000000000 → $-1
            SET a x IFDNE D78FDA63144C5C84 → $-1
            SET a "" IFDEQ d78fda63144c5c84 → +OK
            DIGEST a → $16 2d06800538d394c2
            SET a x IFDEQ 0123 → -ERR must be exactly 16 hexadecimal characters
            LPUSH l a → :1
            SET l x IFNE a → -WRONGTYPE Operation against a key holding the wrong kind of value
            DIGEST l → -WRONGTYPE Operation against a key holding the wrong kind of value
            DELEX l IFEQ a → -ERR Key should be of string type if conditions are specified
            DELEX l → :1
            SET a v → +OK
            DELEX a IFEQ w → :0
            DELEX a IFNE v → :0
            DELEX a IFDNE f7042be43fb80714 → :0
            DELEX a IFEQ v → :1
            DELEX a IFNE v → :0
            SET a v → +OK
            DELEX a FOO v → -ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE
            DELEX a IFEQ → -ERR wrong number of arguments for 'delex' command
            """
        },
        {
            "MSETEX", """
            MSETEX 2 a 1 b 2 EX 10 → :1
            MGET a b → *2 $1 1 $1 2
            TTL a → :10
            MSETEX 1 a 2 KEEPTTL → :1
            TTL a → :10
            MSETEX 1 a 3 → :1
            TTL a → :-1
            MSETEX 2 a 4 c 4 NX → :0
            MSETEX 2 a 4 c 4 XX → :0
            MSETEX 2 a 4 b 4 XX → :1
            MSETEX 2 c 4 d 4 NX → :1
            MGET a b c d → *4 $1 4 $1 4 $1 4 $1 4
            MSETEX 1 a 1 NX XX → -ERR syntax error
            MSETEX 1 a 1 EX 10 PX 10 → -ERR syntax error
            MSETEX 1 a 1 EX 0 → -ERR invalid expire time in 'msetex' command
            MSETEX 3 a 1 b 2 → -ERR wrong number of key-value pairs
            MSETEX 1 a 1 b 2 → -ERR syntax error
            MSETEX 0 a 1 → -ERR invalid numkeys value
            """
        },
        {
            "INCREX", """
            INCREX n → *2 :1 :1
            INCREX n BYINT 5 → *2 :6 :5
            INCREX n BYINT 5 UBOUND 10 → *2 :6 :0
            INCREX n BYINT 5 UBOUND 10 SATURATE → *2 :10 :4
            INCREX n BYINT 5 UBOUND 8 SATURATE → *2 :8 :-2
            INCREX n BYINT -50 LBOUND 0 SATURATE → *2 :0 :-8
            INCREX n EX 100 → *2 :1 :1
            INCREX n EX 50 ENX → *2 :2 :1
            TTL n → :100
            INCREX n PERSIST → *2 :3 :1
            TTL n → :-1
            INCREX n EX 50 ENX → *2 :4 :1
            TTL n → :50
            INCREX n → *2 :5 :1
            TTL n → :50
            INCREX none UBOUND 0 → *2 :0 :0
            EXISTS none → :0
            SET n 9223372036854775807 → +OK
            INCREX n → *2 :9223372036854775807 :0
            INCREX n BYINT 1 UBOUND -9223372036854775808 SATURATE → -ERR applied increment would overflow
            SET f 1.5 → +OK
            INCREX f → -ERR value is not an integer or out of range
            INCREX f BYFLOAT 0.1 → *2 $3 1.6 $3 0.1
            INCREX f BYFLOAT 10 UBOUND 5.5 → *2 $3 1.6 $1 0
            INCREX f BYFLOAT 10 UBOUND 5.5 SATURATE → *2 $3 5.5 $3 3.9
            INCREX n ENX → -ERR ENX flag requires an expiration
            INCREX n PERSIST EX 10 → -ERR syntax error
            INCREX n BYINT 1 BYFLOAT 1 → -ERR syntax error
            INCREX n SATURATE SATURATE → -ERR syntax error
            INCREX n BYINT x → -ERR Increment is not an integer or out of range
            INCREX n UBOUND x → -ERR UBOUND is not an integer or out of range
            INCREX n LBOUND 10 UBOUND 5 → -ERR LBOUND can't be greater than UBOUND
            """
        },
        {
            "XDELEX and XACKDEL", """
            XADD s 1-0 a 1 → $3 1-0
            XADD s 2-0 a 2 → $3 2-0
            XADD s 3-0 a 3 → $3 3-0
            XADD s 4-0 a 4 → $3 4-0
            XGROUP CREATE s g 0 → +OK
            XGROUP CREATE s h 0 → +OK
            XREADGROUP GROUP g c COUNT 3 STREAMS s >
                → *1 *2 $1 s *3 *2 $3 1-0 *2 $1 a $1 1 *2 $3 2-0 *2 $1 a $1 2 *2 $3 3-0 *2 $1 a $1 3
            XREADGROUP GROUP h c COUNT 3 STREAMS s >
                → *1 *2 $1 s *3 *2 $3 1-0 *2 $1 a $1 1 *2 $3 2-0 *2 $1 a $1 2 *2 $3 3-0 *2 $1 a $1 3
            XDELEX s IDS 2 1-0 9-0 → *2 :1 :-1
            XPENDING s g → *4 :3 $3 1-0 $3 3-0 *1 *2 $1 c $1 3
            XDELEX s DELREF IDS 1 1-0 → *1 :-1
            XPENDING s g → *4 :2 $3 2-0 $3 3-0 *1 *2 $1 c $1 2
            XDELEX s ACKED IDS 2 2-0 4-0 → *2 :2 :2
            XACKDEL s g ACKED IDS 1 2-0 → *1 :2
            XACKDEL s h ACKED IDS 2 2-0 4-0 → *2 :1 :-1
            XACKDEL s g IDS 1 3-0 DELREF → *1 :1
            XPENDING s h → *4 :0 $-1 $-1 *-1
            XRANGE s - + → *1 *2 $3 4-0 *2 $1 a $1 4
            XDELEX none IDS 1 1-0 → *1 :-1
            XACKDEL s none IDS 1 4-0 → *1 :-1
            XDELEX s KEEPREF KEEPREF IDS 1 1-0 → -ERR syntax error
            XDELEX s IDS 2 1-0 → -ERR The `numids` parameter must match the number of arguments
            XDELEX s IDS 1 1-0 2-0 → -ERR syntax error
            XDELEX s IDS 0 1-0 → -ERR Number of IDs must be a positive integer
            XDELEX s IDS 1 x → -ERR Invalid stream ID specified as stream command argument
            """
        },
        {
            "trimming with a delete policy", """
            XADD s 1-0 a 1 → $3 1-0
            XADD s 2-0 a 1 → $3 2-0
            XADD s 3-0 a 1 → $3 3-0
            XGROUP CREATE s g 0 → +OK
            XREADGROUP GROUP g c COUNT 9 STREAMS s >
                → *1 *2 $1 s *3 *2 $3 1-0 *2 $1 a $1 1 *2 $3 2-0 *2 $1 a $1 1 *2 $3 3-0 *2 $1 a $1 1
            XACK s g 2-0 → :1
            XTRIM s MAXLEN 1 ACKED → :1
            XRANGE s - + → *2 *2 $3 1-0 *2 $1 a $1 1 *2 $3 3-0 *2 $1 a $1 1
            XADD s ACKED MAXLEN 1 4-0 a 1 → $3 4-0
            XLEN s → :3
            XACK s g 1-0 → :1
            XTRIM s ACKED MAXLEN 0 → :1
            XADD s MAXLEN 1 DELREF 5-0 a 1 → $3 5-0
            XPENDING s g → *4 :0 $-1 $-1 *-1
            XTRIM s MAXLEN 0 KEEPREF → :1
            XADD s KEEPREF DELREF 6-0 a → -ERR Invalid stream ID specified as stream command argument
            """
        },
        {
            "XNACK", """
            XADD s 1-0 a 1 → $3 1-0
            XADD s 2-0 a 2 → $3 2-0
            XADD s 3-0 a 3 → $3 3-0
            XGROUP CREATE s g 0 → +OK
            XREADGROUP GROUP g c COUNT 2 STREAMS s > → *1 *2 $1 s *2 *2 $3 1-0 *2 $1 a $1 1 *2 $3 2-0 *2 $1 a $1 2
            XNACK s g FAIL IDS 1 1-0 → :1
            XPENDING s g → *4 :2 $3 1-0 $3 2-0 *1 *2 $1 c $1 1
            XPENDING s g - + 1 → *1 *4 $3 1-0 $0  :-1 :1
            XNACK s g SILENT IDS 1 1-0 → :1
            XPENDING s g - + 1 → *1 *4 $3 1-0 $0  :-1 :0
            XNACK s g FATAL IDS 2 1-0 9-0 → :1
            XPENDING s g - + 1 → *1 *4 $3 1-0 $0  :-1 :9223372036854775807
            XNACK s g FAIL IDS 1 1-0 RETRYCOUNT 7 → :1
            XNACK s g FAIL IDS 1 3-0 → :0
            XNACK s g FAIL FORCE IDS 1 3-0 → :1
            XPENDING s g 3 3 1 → *1 *4 $3 3-0 $0  :-1 :0
            XREADGROUP GROUP g d CLAIM 100000 STREAMS none >
                → -NOGROUP No such key 'none' or consumer group 'g' in XREADGROUP with GROUP option
            XREADGROUP GROUP g d CLAIM -1 STREAMS s > → -ERR min-idle-time must be a positive integer
            XNACK s g FOO IDS 1 1-0 → -ERR mode must be SILENT, FAIL, or FATAL
            XNACK s g FAIL IDS 0 1-0 → -ERR numids must be a positive integer
            XNACK s g FAIL IDS 2 1-0 → -ERR number of IDs doesn't match numids
            XNACK s g FAIL IDS 1 1-0 2-0 → -ERR Unrecognized XNACK option '2-0'
            XNACK none g FAIL IDS 1 1-0 → -NOGROUP No such key 'none' or consumer group 'g'
            """
        },
        {
            "idempotent XADD", """
            XADD s IDMP p 1 5-0 a 1 → -ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs
            XADD s IDMP p 1 IDMPAUTO p * a 1 → -ERR syntax error, IDMP/IDMPAUTO specified multiple times
            XADD s IDMP "" 1 * a 1 → -ERR syntax error, IDMP requires a non-empty producer ID
            XADD s IDMP p "" * a 1 → -ERR syntax error, IDMP requires a non-empty idempotent ID
            XADD s 9999999999999-0 a 1 → $15 9999999999999-0
            XIDMPRECORD s p 1 9999999999999-0 → +OK
            XADD s IDMP p 1 * b 2 → $15 9999999999999-0
            XLEN s → :1
            XADD s IDMP p 2 * b 2 → $15 9999999999999-1
            XADD s IDMP p 2 * b 2 → $15 9999999999999-1
            XADD s IDMP q 2 * b 2 → $15 9999999999999-2
            XADD s IDMPAUTO p * a 1 b 2 → $15 9999999999999-3
            XADD s IDMPAUTO p * b 2 a 1 → $15 9999999999999-3
            XADD s IDMPAUTO p * a 1 b 3 → $15 9999999999999-4
            XLEN s → :5
            XIDMPRECORD s p 1 1-0 → -ERR No such message in stream
            XIDMPRECORD none p 1 1-0 → -ERR no such key
            XCFGSET s IDMP-MAXSIZE 2 IDMP-DURATION 100 → +OK
            XADD s IDMP r 1 * a 1 → $15 9999999999999-5
            XADD s IDMP r 2 * a 1 → $15 9999999999999-6
            XADD s IDMP r 3 * a 1 → $15 9999999999999-7
            XADD s IDMP r 2 * a 1 → $15 9999999999999-6
            XADD s IDMP r 1 * a 1 → $15 9999999999999-8
            XCFGSET s → -ERR At least one parameter must be specified
            XCFGSET s IDMP-DURATION 0 → -ERR IDMP-DURATION must be between 1 and 86400 seconds
            XCFGSET s IDMP-MAXSIZE 10001 → -ERR IDMP-MAXSIZE must be between 1 and 10000 entries
            XCFGSET s IDMP-MAXSIZE 1 IDMP-MAXSIZE 2 → -ERR IDMP-MAXSIZE specified multiple times
            XCFGSET none IDMP-MAXSIZE 1 → -ERR no such key
            """
        },
        {
            "newer options of older commands", """
            SET a abc → +OK
            SET b abd → +OK
            SET c a → +OK
            BITOP DIFF d b c → :3
            BITPOS d 1 → :9
            BITOP DIFF1 d a b c → :3
            BITCOUNT d → :1
            BITOP ANDOR d a b c → :3
            GET d → $3 ab`
            BITOP ONE d a b c → :3
            BITCOUNT d → :3
            BITOP ONE d a → :3
            GET d → $3 abc
            BITOP DIFF d a → -ERR BITOP DIFF must be called with at least two source keys.
            ZADD y 1 a 2 b → :2
            ZADD z 5 a 7 c → :2
            ZUNION 2 y z WEIGHTS 2 3 AGGREGATE COUNT WITHSCORES → *6 $1 b $1 2 $1 c $1 3 $1 a $1 5
            ZINTER 2 y z AGGREGATE COUNT WITHSCORES → *2 $1 a $1 2
            ZRANK y b WITHSCORE → *2 :1 $1 2
            ZREVRANK y b WITHSCORE → *2 :0 $1 2
            ZRANK y x WITHSCORE → *-1
            ZRANK y b FOO → -ERR syntax error
            HSET h a 1 b 2 → :2
            HSCAN h 0 NOVALUES → *2 $1 0 *2 $1 a $1 b
            SADD s a → :1
            SSCAN s 0 NOVALUES → -ERR NOVALUES option can only be used in HSCAN
            XADD x 1-0 a 1 → $3 1-0
            XADD x 2-0 a 2 → $3 2-0
            XREAD STREAMS x + → *1 *2 $1 x *1 *2 $3 2-0 *2 $1 a $1 2
            XREAD STREAMS none + → *-1
            """
        },
    };

    [Theory]
    [MemberData(nameof(ReplyTables))]
    public void Replies_match_those_of_Redis(string subject, string table) =>
        CommandHarness.AssertReplies(subject, table);
}
