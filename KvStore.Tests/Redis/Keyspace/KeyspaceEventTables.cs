namespace KvStore.Tests.Redis;

/// <summary>The keyspace events of every write command. KvStore.SystemTests checks them against a real Redis.</summary>
/// <remarks>
/// A row has requests, an arrow and the messages that follow; see <see cref="Describe"/>. The step <c>(wait)</c> lets
/// 100 ms pass, and active expiration runs only at the step <c>(sweep)</c>.
/// </remarks>
public static class KeyspaceEventTables
{
    /// <summary>The subject, the value of <c>notify-keyspace-events</c>, and the rows.</summary>
    public static TheoryData<string, string, string> All => new()
    {
        {
            "Strings",
            "EAnoc",
            """
            SET s v → new s, set s
            SET s w EX 100 → overwritten s, set s, expire s
            SET s w KEEPTTL → overwritten s, set s
            SET s w NX →
            SET s x GET IFEQ w → overwritten s, set s
            SET s v PXAT 1 → del s
            SET s v PXAT 1 →
            SETNX s v → new s, set s
            SETEX s 100 v → overwritten s, set s, expire s
            PSETEX s 100000 v → overwritten s, set s, expire s
            GETSET s v → overwritten s, set s
            GETEX s →
            GETEX s PERSIST →
            GETEX s PXAT 99999999999999 → expire s
            GETEX s PXAT 99999999999999 → expire s
            GETEX s PERSIST → persist s
            GETEX s PXAT 1 → del s
            APPEND s ab → new s, append s
            APPEND s "" → append s
            SETRANGE s 1 c → setrange s
            SETRANGE s 1 "" →
            SETRANGE s 5000 c → setrange s
            APPEND s d → append s
            GETDEL s → del s
            GETDEL s →
            MSET a 1 b 2 a 3 → new a, set a, new b, set b, overwritten a, set a
            MSETNX c 1 d 2 → new c, set c, new d, set d
            MSETEX 2 a 1 e 2 EX 100 → overwritten a, expire a, set a, new e, expire e, set e
            MSETEX 2 a 1 e 2 KEEPTTL → overwritten a, set a, overwritten e, set e
            DELEX d IFEQ 1 →
            DELEX d IFEQ 2 → del d
            DELEX c → del c
            INCR n → new n, incrby n
            DECR n → incrby n
            INCRBY n 0 → incrby n
            DECRBY n 2 → incrby n
            INCRBYFLOAT n 1 → incrbyfloat n
            INCREX n → incrby n
            INCREX n BYFLOAT 1 EX 100 → incrbyfloat n, expire n
            INCREX n EX 100 ENX → incrby n
            INCREX n UBOUND 0 →
            INCREX n UBOUND 2 SATURATE → incrby n
            INCREX n PERSIST → incrby n, persist n
            INCREX n PERSIST → incrby n
            INCREX n PXAT 1 → del n
            INCREX n PXAT 1 →
            SETBIT bits 1 0 → new bits, setbit bits
            SETBIT bits 1 0 →
            SETBIT bits 1 1 → setbit bits
            SETBIT bits 100 0 → setbit bits
            BITFIELD bits GET u8 0 →
            BITFIELD bits SET u8 0 7 INCRBY u8 0 1 → setbit bits
            BITFIELD bits SET u8 0 8 →
            BITFIELD bits INCRBY u8 0 0 →
            BITFIELD bits OVERFLOW FAIL INCRBY u8 0 1000 →
            BITFIELD bits OVERFLOW FAIL INCRBY u8 800 1000 →
            BITFIELD bits OVERFLOW FAIL INCRBY u8 1600 1000 GET u8 0 →
            BITOP NOT not bits → new not, set not
            BITOP NOT not bits → overwritten not, set not
            BITOP NOT not missing → del not
            BITOP NOT not missing →
            PFADD p → new p, pfadd p
            PFADD p a → pfadd p
            PFADD p a →
            PFCOUNT p →
            PFMERGE q p → new q, pfadd q
            PFMERGE q p → pfadd q
            """
        },
        {
            "Keys",
            "EAnoc",
            """
            MSET a 1 b 2 c 3; RPUSH l x → new a, set a, new b, set b, new c, set c, new l, rpush l
            EXPIRE a 100 → expire a
            PEXPIRE a 100000 → expire a
            PEXPIRE a 100000 NX →
            EXPIREAT a 99999999999 → expire a
            PEXPIREAT a 99999999999000 → expire a
            PERSIST a → persist a
            PERSIST a →
            EXPIRE c -1 → del c
            RENAME a c → new c, rename_from a, rename_to c
            RENAME c c →
            RENAME c b → new b, rename_from c, rename_to b, overwritten b
            RENAMENX b a → new a, rename_from b, rename_to a
            COPY a b → new b, copy_to b
            COPY l b REPLACE → new b, copy_to b, overwritten b, type_changed b
            RENAME a b → new b, rename_from a, rename_to b, overwritten b, type_changed b
            COPY b b DB 1 → new b@1, copy_to b@1
            MOVE b 1 →
            MOVE b 2 → new b@2, move_from b, move_to b@2
            SWAPDB 0 1 →
            SELECT 1; DEL l missing; SELECT 0 → del l@1
            EVAL "redis.call('RESTORE', 'r', 0, redis.call('DUMP', 'b'))" 0 → new r, restore r
            RPUSH l 2 1 → new l, rpush l
            EVAL "redis.call('RESTORE', 'r', 0, redis.call('DUMP', 'l'), 'REPLACE')" 0
                → new r, restore r, overwritten r, type_changed r
            EVAL "redis.call('RESTORE', 'r', 1, redis.call('DUMP', 'l'), 'REPLACE', 'ABSTTL')" 0 → del r
            EVAL "redis.call('RESTORE-ASKING', 'r', 0, redis.call('DUMP', 'b'))" 0 → new r, restore r
            DEL r → del r
            SORT l →
            SORT l STORE b → overwritten b, type_changed b, sortstore b
            SORT l STORE b → overwritten b, sortstore b
            SORT missing STORE b → del b
            SORT missing STORE b →
            SET l v → overwritten l, type_changed l, set l
            UNLINK l → del l
            FLUSHDB →
            """
        },
        {
            "Hashes",
            "EAnoc",
            """
            HSET h a 1 b 2 c 3 → new h, hset h
            HMSET h a 1 → hset h
            HSETNX h a 1 →
            HSETNX h d 1 → hset h
            HINCRBY h a 1 → hincrby h
            HINCRBYFLOAT h a 1 → hincrbyfloat h
            HINCRBY h2 a 1 → new h2, hincrby h2
            HDEL h x →
            HDEL h2 a → hdel h2, del h2
            HEXPIRE h 100 FIELDS 2 a x → hexpire h
            HPEXPIRE h 100000 FIELDS 1 a → hexpire h
            HPEXPIRE h 100000 NX FIELDS 1 a →
            HEXPIREAT h 9999999999 FIELDS 1 a → hexpire h
            HPEXPIREAT h 1 FIELDS 1 d → hdel h
            HPERSIST h FIELDS 2 a b → hpersist h
            HPERSIST h FIELDS 2 a b →
            HGETEX h FIELDS 1 a →
            HGETEX h EX 100 FIELDS 2 a x → hexpire h
            HGETEX h PERSIST FIELDS 1 a → hpersist h
            HGETEX h PERSIST FIELDS 1 a →
            HGETEX h PXAT 1 FIELDS 1 a → hdel h
            HGETDEL h FIELDS 1 x →
            HGETDEL h FIELDS 2 b c → hdel h, del h
            HSETEX h FXX FIELDS 1 a 1 →
            HSETEX h FIELDS 1 a 1 → new h, hset h
            HSETEX h EX 100 FIELDS 1 b 1 → hset h, hexpire h
            HSETEX h KEEPTTL FIELDS 1 b 1 → hset h
            HSETEX h PXAT 1 FIELDS 1 x 1 → hset h, hdel h
            HSETEX h PXAT 1 FIELDS 2 a 1 b 1 → hset h, hdel h, del h
            HSETEX h PXAT 1 FIELDS 1 a 1 → new h, hset h, hdel h, del h
            HSET h a 1; HEXPIRE h 0 FIELDS 1 a → new h, hset h, hdel h, del h
            """
        },
        {
            "Lists",
            "EAnoc",
            """
            LPUSH l a b c → new l, lpush l
            RPUSH l d e f g h i j k → rpush l
            LPUSHX l a → lpush l
            RPUSHX l a → rpush l
            LPUSHX missing a →
            LSET l 0 a → lset l
            LINSERT l BEFORE b x → linsert l
            LINSERT l BEFORE missing x →
            LREM l 0 x → lrem l
            LREM l 0 x →
            LTRIM l 0 -1 → ltrim l
            LPOP l → lpop l
            RPOP l 0 →
            RPOP l 2 → rpop l
            BLPOP missing l 0 → lpop l
            BRPOP l 0 → rpop l
            LMPOP 2 missing l LEFT → lpop l
            BLMPOP 0 1 l RIGHT COUNT 1 → rpop l
            LMOVE l m LEFT RIGHT → new m, rpush m, lpop l
            LMOVE m m LEFT RIGHT → rpush m, lpop m
            RPOPLPUSH m n → new n, lpush n, rpop m, del m
            BLMOVE n l RIGHT LEFT 0 → lpush l, rpop n, del n
            BRPOPLPUSH l m 0 → new m, lpush m, rpop l
            LTRIM l 1 0 → ltrim l, del l
            LPOP m 5 → lpop m, del m
            """
        },
        {
            "Sets",
            "EAnoc",
            """
            SADD s a b c d → new s, sadd s
            SADD s a →
            SREM s x →
            SREM s a → srem s
            SMOVE s s b →
            SMOVE s t b → srem s, new t, sadd t
            SADD t c; SMOVE s t c → sadd t, srem s
            SMOVE s u d → srem s, del s, new u, sadd u
            SUNIONSTORE s t u → new s, sunionstore s
            SINTERSTORE s s t → overwritten s, sinterstore s
            SDIFFSTORE s s t → del s
            SDIFFSTORE s s t →
            SET s v; SUNIONSTORE s t → new s, set s, overwritten s, type_changed s, sunionstore s
            SPOP s 0 →
            SPOP s → spop s
            SPOP s → spop s, del s
            SPOP t 5 → spop t, del t
            SREM u d → srem u, del u
            """
        },
        {
            "Sorted sets",
            "EAnoc",
            """
            ZADD z XX 1 a →
            ZADD z 1 a 2 b 3 c 4 d 5 e 6 f 7 g 8 h 9 i 10 j 11 k 12 l → new z, zadd z
            ZADD z 1 a →
            ZADD z INCR 1 a → zincr z
            ZINCRBY z -1 a → zincr z
            ZINCRBY z 0 a →
            ZINCRBY y 0 a → new y, zincr y
            ZREM z x →
            ZREM y a → zrem y, del y
            ZUNIONSTORE y 1 z → new y, zunionstore y
            ZINTERSTORE y 2 z y → overwritten y, zinterstore y
            ZDIFFSTORE y 2 z y → del y
            ZDIFFSTORE y 1 z → new y, zdiffstore y
            ZRANGESTORE y z 0 0 → overwritten y, zrangestore y
            ZRANGESTORE y missing 0 0 → del y
            ZREMRANGEBYRANK z 0 0 → zremrangebyrank z
            ZREMRANGEBYSCORE z 0 0 →
            ZREMRANGEBYSCORE z 2 2 → zremrangebyscore z
            ZREMRANGEBYLEX z [c [c → zremrangebylex z
            ZPOPMIN z 0 →
            ZPOPMIN z → zpopmin z
            ZPOPMAX z 2 → zpopmax z
            BZPOPMIN missing z 0 → zpopmin z
            BZPOPMAX z 0 → zpopmax z
            ZMPOP 1 z MIN → zpopmin z
            BZMPOP 0 1 z MAX COUNT 10 → zpopmax z, del z
            GEOADD g 13 38 a 15 37 b → new g, zadd g
            GEOADD g 13 38 a →
            GEORADIUS g 13 38 1 km →
            GEORADIUS g 13 38 1 km STORE y → new y, georadiusstore y
            GEORADIUSBYMEMBER g a 1 km STOREDIST y → overwritten y, georadiusstore y
            GEOSEARCHSTORE y g FROMMEMBER a BYRADIUS 1 km → overwritten y, geosearchstore y
            GEOSEARCHSTORE y g FROMLONLAT 0 0 BYRADIUS 1 km → del y
            """
        },
        {
            "Streams",
            "EAnoc",
            """
            XADD x NOMKSTREAM 1 f v →
            XADD x 1 f v → new x, xadd x
            XADD x MAXLEN 5 2 f v → xadd x
            XADD x MAXLEN 2 3 f v → xadd x, xtrim x
            XTRIM x MAXLEN 2 →
            XTRIM x MAXLEN 1 → xtrim x
            XDEL x 1 →
            XDEL x 3 → xdel x
            XSETID x 4 → xsetid x
            XGROUP CREATE x g 0 → xgroup-create x
            XGROUP CREATE w g $ MKSTREAM → new w, xgroup-create w
            XGROUP SETID x g 0 → xgroup-setid x
            XGROUP CREATECONSUMER x g c → xgroup-createconsumer x
            XGROUP CREATECONSUMER x g c →
            XADD x 5 f v; XADD x 6 f v; XADD x 7 f v; XADD x 8 f v → xadd x, xadd x, xadd x, xadd x
            XREADGROUP GROUP g d STREAMS x w > > → xgroup-createconsumer x, xgroup-createconsumer w
            XREADGROUP GROUP g e STREAMS x 0 → xgroup-createconsumer x
            XREADGROUP GROUP g f CLAIM 0 STREAMS x > → xgroup-createconsumer x
            XCLAIM x g h 0 5 → xgroup-createconsumer x
            XCLAIM x g h 0 6 →
            XCLAIM x g i 0 99 → xgroup-createconsumer x
            XAUTOCLAIM x g j 0 0 → xgroup-createconsumer x
            XNACK x g FAIL IDS 1 5 →
            XACK x g 5 →
            XACKDEL x g IDS 1 6 → xdel x
            XACKDEL x g IDS 1 6 →
            XDELEX x ACKED IDS 1 7 →
            XDELEX x IDS 1 7 → xdel x
            XDELEX x DELREF IDS 1 7 →
            XDEL x 8; XACKDEL x g IDS 1 8 → xdel x
            XGROUP DELCONSUMER x g c → xgroup-delconsumer x
            XGROUP DELCONSUMER x g c →
            XGROUP DESTROY x g → xgroup-destroy x
            XGROUP DESTROY x g →
            XCFGSET x IDMP-MAXSIZE 5 →
            XADD x IDMP p i * f v → xadd x
            XADD x IDMP p i * f v →
            XIDMPRECORD x p j 5 →
            """
        },
        {
            "Transactions and scripts",
            "EAnoc",
            """
            MULTI; RPUSH l x; LPOP l; SELECT 3; INCR a; SELECT 0; EXEC
                → new l, rpush l, lpop l, del l, new a@3, incrby a@3
            MULTI; SET a 1; LPUSH a x; FLUSHALL; SET a 2; EXEC → new a, set a, new a, set a
            EVAL "redis.call('HSET', 'h', 'f', 1) redis.call('DEL', 'h')" 0 → new h, hset h, del h
            """
        },
        {
            "Expiration",
            "EAn",
            """
            SET e v PX 50; (wait) → new e, set e, expire e
            (sweep) → expired e
            SET e v PX 50; (wait); SET e w → new e, set e, expire e, expired e, new e, set e
            PEXPIRE e 50; (wait); RPUSH e w → expire e, expired e, new e, rpush e
            PEXPIRE e 50; (wait); DEL e; (sweep) → expire e, expired e
            MSETEX 1 e 1 PXAT 1; (sweep) → new e, expire e, set e, expired e
            SELECT 5; SET e v PX 50; SELECT 0; (wait); (sweep) → new e@5, set e@5, expire e@5, expired e@5
            SET k v; SELECT 5; SET e v EX 100; FLUSHDB; SELECT 0 → new k, set k, new e@5, set e@5, expire e@5
            HSET h a 1 b 2; HPEXPIRE h 50 FIELDS 1 a; (wait); (sweep) → new h, hset h, hexpire h, hexpired h
            HPEXPIRE h 50 FIELDS 1 b; (wait); (sweep) → hexpire h, hexpired h, del h
            """
        },
        {
            "Both channels",
            "KEg",
            """
            SET a 1 EX 100 → keyspace@0__:a expire, expire a
            RPUSH l x; LPOP l → keyspace@0__:l del, del l
            """
        },
        {
            "One class",
            "Kl",
            """
            SET a 1 EX 100 →
            RPUSH l x; LPOP l → keyspace@0__:l rpush, keyspace@0__:l lpop
            """
        },
        {
            "No channel",
            "A",
            """
            SET a 1 →
            """
        },
        {
            "Fields",
            "hgS",
            """
            HSET h a 1 bc 2 a 3 d 4 e 5 → subkeyspace@0__:h hset|1:a,2:bc,1:a,1:d,1:e
            HDEL h a x → subkeyspace@0__:h hdel|1:a
            HINCRBY h bc 1 → subkeyspace@0__:h hincrby|2:bc
            HSETEX h EX 100 FIELDS 1 d 1 → subkeyspace@0__:h hset|1:d, subkeyspace@0__:h hexpire|1:d
            HPERSIST h FIELDS 2 d e → subkeyspace@0__:h hpersist|1:d
            HSETEX h PXAT 1 FIELDS 2 d 1 d 2 → subkeyspace@0__:h hset|1:d,1:d, subkeyspace@0__:h hdel|1:d,1:d
            HPEXPIRE h 50 FIELDS 2 e x; (wait) → subkeyspace@0__:h hexpire|1:e
            (sweep) → subkeyspace@0__:h hexpired|1:e
            HPEXPIRE h 50 FIELDS 1 bc; (wait) → subkeyspace@0__:h hexpire|2:bc
            (sweep) → subkeyspace@0__:h hexpired|2:bc
            """
        },
        {
            "Other channels for fields",
            "hITV",
            """
            HSET h a 1 → subkeyevent@0__:hset 1:h|1:a, subkeyspaceitem@0__:h\na hset, subkeyspaceevent@0__:hset|h 1:a
            EVAL "redis.call('HSET', 'h\n', 'a', 1)" 0
                → subkeyevent@0__:hset 2:h\n|1:a, subkeyspaceevent@0__:hset|h\n 1:a
            """
        },
    };

    /// <summary>The rows for commands that Redis 8.8 lacks, as Redis 8.10.5 and Valkey 9.1 have them.</summary>
    public static TheoryData<string, string, string> Later => new()
    {
        {
            "Later commands",
            "EA",
            """
            RPUSH l a b c → rpush l
            LMOVEM l l LEFT RIGHT COUNT 3 BULK → lpop l, rpush l
            LMOVEM l m LEFT LEFT EXACTLY 4 OBO →
            LMOVEM l m LEFT LEFT COUNT 2 OBO → lpush m, lpop l
            BLMOVEM l m RIGHT RIGHT 0 → rpush m, rpop l, del l
            SET s v → set s
            DELIFEQ s w →
            DELIFEQ s v → del s
            HSETEX h XX FIELDS 1 a 1 →
            HSETEX h NX EX 100 FIELDS 1 a 1 → hset h, hexpire h
            """
        },
        {
            "JSON, which no packaged server has",
            "Edn",
            """
            JSON.SET j $ [1,true,[]] → new j, json.set j
            JSON.SET j $ 1 NX →
            JSON.MSET j $[0] 2 k $ {} → json.mset j, new k, json.mset k
            JSON.MERGE k $ 1 → json.merge k
            JSON.NUMINCRBY j $[0] 1 → json.numincrby j
            JSON.NUMINCRBY j $[1] 1 →
            JSON.NUMMULTBY j $[0] 2 → json.nummultby j
            JSON.NUMPOWBY j $[0] 2 → json.numpowby j
            JSON.TOGGLE j $[1] → json.toggle j
            JSON.ARRPOP j $[2] →
            JSON.ARRAPPEND j $ 1 → json.arrappend j
            JSON.ARRINSERT j $ 0 1 → json.arrinsert j
            JSON.ARRPOP j → json.arrpop j
            JSON.ARRTRIM j $ 0 1 → json.arrtrim j
            JSON.CLEAR j $[0] → json.clear j
            JSON.DEL j $[0] → json.del j
            JSON.FORGET j → json.del j
            EVAL "redis.call('JSON.SET', 's', '$', cjson.encode('a'))" 0 → new s, json.set s
            EVAL "redis.call('JSON.STRAPPEND', 's', cjson.encode('b'))" 0 → json.strappend s
            """
        },
        {
            "indexes, which are no keys",
            "Egn",
            """
            FT.CREATE i SCHEMA a TAG →
            FT.ALTER i SCHEMA ADD b TAG →
            FT.ALIASADD j i; FT.ALIASUPDATE j i; FT.ALIASDEL j →
            HSET k a 1 → new k
            FT.DROPINDEX i DD → del k
            """
        },
    };

    /// <summary>Splits a table into rows. The arrow can start a line of its own.</summary>
    public static IEnumerable<(string[] Steps, string Events)> Parse(string table) => table
        .ReplaceLineEndings("\n")
        .Replace("\n    →", " →", StringComparison.Ordinal)
        .Split('\n')
        .Select(row => row.Split('→', StringSplitOptions.TrimEntries))
        .Select(cells => (cells[0].Split("; "), cells[1]));

    /// <summary>Describes a message. One on a keyevent channel reads <c>set k</c>, or <c>set k@3</c>.</summary>
    public static string Describe(string channel, string body)
    {
        var description = channel.Split(["@", "__:"], 3, StringSplitOptions.None) switch
        {
            ["__keyevent", "0", var name] => $"{name} {body}",
            ["__keyevent", var database, var name] => $"{name} {body}@{database}",
            _ => $"{channel.TrimStart('_')} {body}",
        };
        return description.Replace("\n", @"\n", StringComparison.Ordinal);
    }

    /// <summary>Reads and describes the next message of a pattern subscription. It must not contain spaces.</summary>
    internal static async Task<string> ReadMessageAsync(RedisClient subscriber)
    {
        // For example, "*4 $8 pmessage $1 * $18 __keyevent@0__:set $1 k".
        var words = (await subscriber.ReadReplyAsync())!.Split(' ');
        return Describe(channel: words[6], body: words[8]);
    }
}
