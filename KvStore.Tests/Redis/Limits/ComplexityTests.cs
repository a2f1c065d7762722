using KvStore.Commands;
using KvStore.Node.Redis;

namespace KvStore.Tests.Redis;

/// <summary>
/// Counts the rows that each command reads, loads from disk and writes, at 1,000 and at 100,000 keys and elements. See
/// <see cref="SizedStores"/> for the data.
/// </summary>
[Trait(Speed.Trait, Speed.Medium)]
public sealed class ComplexityTests(SizedStores stores) : IClassFixture<SizedStores>
{
    /// <summary>A request for every data command that is neither linear nor trivial.</summary>
    internal const string Requests = $"{RequestsByKey};{RequestsByRank}";

    private const long AmpleCacheBytes = SizedStores.AmpleCacheBytes;

    // A load reads about two leaves, wherever the requested row is. In the small store, loads soon overlap.
    private const int MaxRowsPerLoad = 300;

    // Redis documents these as linear in the size of a whole collection or of the keyspace, whatever their arguments.
    private const string LinearCommands =
        "copy dump hgetall hkeys hvals keys restore restore-asking smembers sort sort_ro sunion sunionstore zunion "
        + "zunionstore json.strappend";

    // These read one key at most, and either always fail or need a connection.
    private const string TrivialCommands =
        "ft.cursor lastsave move object|freq publish spublish traceparent wait waitaof";

    // Requests that find their rows by key. @mid is the number of the middle element, and @name is its name.
    private const string RequestsByKey = """
        GET @name; MGET @name e000001; STRLEN @name; GETRANGE @name 0 1; SUBSTR @name 0 1; DIGEST @name
        SET @name v; SET zset v; SETNX new v; SETEX @name 9 v; PSETEX @name 9 v; MSET @name v new v; MSETNX new v
        MSETEX 1 @name v EX 9; GETSET @name v; GETDEL @name; GETEX @name PERSIST; DELEX @name IFEQ 1; LCS @name e000001
        DELIFEQ @name 1
        APPEND @name v; SETRANGE @name 1 v; INCR @name; DECR @name; INCRBY @name 2; DECRBY @name 2; INCRBYFLOAT @name 2
        INCREX @name; GETBIT @name 1; SETBIT @name 1 1; BITCOUNT @name; BITPOS @name 1; BITOP NOT new @name
        BITFIELD @name INCRBY u8 0 1; BITFIELD_RO @name GET u8 0; PFADD new a; PFCOUNT new; PFMERGE new other

        EXISTS hash; TOUCH hash; TYPE hash; DEL hash; DEL stream; UNLINK zset; RENAME zset set; RENAMENX list new
        TTL hash; PTTL hash; EXPIRETIME hash; PEXPIRETIME hash; PERSIST @name; EXPIRE hash 9; PEXPIRE hash 9
        EXPIREAT hash 1; PEXPIREAT hash 9000000000000; DBSIZE; SCAN 0; SCAN 0 MATCH e0005*
        KEYS e00050*; FLUSHALL; FLUSHDB; SWAPDB 0 1
        OBJECT ENCODING hash; OBJECT ENCODING set; OBJECT ENCODING list; OBJECT ENCODING zset; OBJECT REFCOUNT set
        MEMORY USAGE hash; MEMORY USAGE zset; MEMORY USAGE stream; MEMORY STATS; MEMORY DOCTOR
        MEMORY PURGE; MEMORY MALLOC-STATS; OBJECT IDLETIME hash

        HGET hash @name; HMGET hash @name other; HEXISTS hash @name; HSTRLEN hash @name; HLEN hash; HSCAN hash 0
        HSET hash @name v; HMSET hash @name v; HSETNX hash new v; HDEL hash @name; HDEL hash e000000
        HINCRBY hash @name 1; HINCRBYFLOAT hash @name 1; HTTL hash FIELDS 1 @name; HPTTL hash FIELDS 1 @name
        HEXPIRETIME hash FIELDS 1 @name; HPEXPIRETIME hash FIELDS 1 @name; HEXPIRE hash 9 FIELDS 1 @name
        HPEXPIRE hash 9 FIELDS 1 @name; HEXPIREAT hash 1 FIELDS 1 @name; HPEXPIREAT hash 9000000000000 FIELDS 1 @name
        HPERSIST hash FIELDS 1 @name; HSETEX hash EX 9 FIELDS 1 @name v; HGETEX hash EX 9 FIELDS 1 @name
        HGETDEL hash FIELDS 1 @name

        LLEN list; LINDEX list @mid; LSET list @mid v; LRANGE list 0 9; LRANGE list -10 -1; LRANGE gaps 0 9
        LPUSH list v; RPUSH list v; LPUSHX gaps v; RPUSHX gaps v; LPOP list; RPOP list 5; LPOP gaps; RPOP gaps
        LMPOP 1 list LEFT; LMOVE list gaps LEFT RIGHT; RPOPLPUSH list list; BLPOP list 0; BRPOP list 0
        BLMPOP 0 1 list RIGHT; BLMOVE list new RIGHT LEFT 0; BRPOPLPUSH list new 0; LTRIM list 2 -3; LTRIM gaps 2 -3
        LPOS list e000005; LREM list 1 e000005; LINSERT list BEFORE e000005 v
        LMOVEM list gaps LEFT RIGHT COUNT 5 BULK; BLMOVEM gaps gaps RIGHT LEFT 0 EXACTLY 5 OBO

        SADD set new; SREM set @name; SISMEMBER set @name; SMISMEMBER set @name other; SCARD set; SMOVE set few @name
        SSCAN set 0; SINTER set few; SINTERSTORE new set few; SINTERCARD 2 set few; SDIFF few set
        SDIFFSTORE new few set; SRANDMEMBER set; SRANDMEMBER set 5; SRANDMEMBER set -5; SPOP set; SPOP set 5
        SUNIONCARD 2 few set LIMIT 9; SDIFFCARD 2 few set; SDIFFCARD 2 set few LIMIT 9

        ZADD zset 1 @name; ZINCRBY zset 1 @name; ZREM zset @name; ZSCORE zset @name; ZMSCORE zset @name other
        ZCARD zset; ZSCAN zset 0; ZPOPMIN zset; ZPOPMAX zset 5; ZMPOP 1 zset MIN; BZPOPMIN zset 0; BZPOPMAX zset 0
        BZMPOP 0 1 zset MAX; ZRANGE zset 0 9; ZRANGE zset -10 -1; ZREVRANGE zset 0 9
        ZRANGEBYSCORE zset @mid +inf LIMIT 0 9; ZREVRANGEBYSCORE zset @mid -inf LIMIT 0 9
        ZRANGEBYLEX zset [@name + LIMIT 0 9; ZREVRANGEBYLEX zset [@name - LIMIT 0 9; ZRANGESTORE new zset 0 9
        ZREMRANGEBYSCORE zset @mid @mid; ZREMRANGEBYLEX zset [@name [@name; ZINTER 2 zset zfew
        ZINTERSTORE new 2 zset zfew; ZINTERCARD 2 zset zfew; ZDIFF 2 zfew zset; ZDIFFSTORE new 2 zfew zset

        GEOADD geo 1 1 new; GEOPOS geo @name; GEOHASH geo @name; GEODIST geo @name e000001
        GEOSEARCH geo FROMLONLAT 1 0 BYRADIUS 5 km; GEOSEARCHSTORE new geo FROMMEMBER e000010 BYBOX 5 5 km
        GEORADIUS geo 1 0 5 km; GEORADIUS_RO geo 1 0 5 km; GEORADIUSBYMEMBER geo e000010 5 km
        GEORADIUSBYMEMBER_RO geo e000010 5 km

        XADD stream * f v; XADD stream MINID 3 * f v; XADD stream MAXLEN @size * f v; XLEN stream; XTRIM stream MINID 9
        XRANGE stream @mid + COUNT 9; XREVRANGE stream + - COUNT 9; XREAD COUNT 9 STREAMS stream @mid
        XDEL stream @mid; XDELEX stream DELREF IDS 1 @mid; XACKDEL stream group IDS 1 @mid; XSETID stream 999999
        XCFGSET stream IDMP-MAXSIZE 9; XIDMPRECORD stream producer id @mid; XINFO STREAM stream
        XGROUP CREATE stream new $; XGROUP SETID stream group 0
        XGROUP DESTROY stream unread; XGROUP CREATECONSUMER stream group new; XGROUP DELCONSUMER stream group idle
        XREADGROUP GROUP unread new COUNT 9 STREAMS stream >; XREADGROUP GROUP group busy COUNT 9 STREAMS stream @mid
        XREADGROUP GROUP group idle COUNT 9 STREAMS stream 0; XPENDING stream group @mid + 9
        XPENDING stream group - + 9 idle; XACK stream group @mid; XNACK stream group FAIL IDS 1 @mid
        XCLAIM stream group idle 0 @mid; XAUTOCLAIM stream group idle 0 @mid COUNT 9

        JSON.GET json $[@mid]; JSON.MGET json $[0]; JSON.TYPE json $[@mid]; JSON.RESP json [0]; JSON.ARRLEN json
        JSON.STRLEN json $[0][2]; JSON.OBJLEN json $[0][3]; JSON.OBJKEYS json $[0][3]; JSON.ARRINDEX json $[0] 1
        JSON.DEBUG MEMORY json [0]; JSON.SET json $[@mid] 1; JSON.SET json $ 1; JSON.MSET json $[0] 1 new $ 1
        JSON.MERGE json $[0] {}; JSON.DEL json $[@mid]; JSON.FORGET json; JSON.CLEAR json $[0]; JSON.TOGGLE json $[0][1]
        JSON.NUMINCRBY json $[@mid][0] 1; JSON.NUMMULTBY json $[0][0] 2; JSON.NUMPOWBY json $[0][0] 2
        JSON.ARRAPPEND json $ 1; JSON.ARRINSERT json $ @mid 1; JSON.ARRPOP json; JSON.ARRTRIM json $ 2 -3

        FT.CREATE new PREFIX 1 doc SCHEMA t TAG; FT.ALTER index SCHEMA ADD t TEXT; FT.DROPINDEX index DD; FT._LIST
        FT.ALIASADD new index; FT.ALIASUPDATE new index; FT.ALIASDEL alias; FT.INFO index; HSET doc n 2
        FT.SEARCH index @n>0 SORTBY n LIMIT 0 1; FT.AGGREGATE index * GROUPBY 1 @n REDUCE SUM 1 @n AS s

        EVAL "return redis.call('ZCARD','zset')" 0; EVAL_RO "return redis.call('DBSIZE')" 0; SCRIPT EXISTS 0
        EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0; EVALSHA_RO e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0
        FCALL one 0; FCALL_RO one 0; FUNCTION LIST; ECHO a; PING; SELECT 0; TIME; INFO
        """;

    // Requests that count rows or find them by rank. The counts of a tree are not stored, so after a restart the
    // first of these has to load the rows that it skips.
    private const string RequestsByRank = """
        RANDOMKEY; HRANDFIELD hash; HRANDFIELD hash 5; HRANDFIELD hash -5 WITHVALUES
        LINDEX gaps @mid; LSET gaps @mid v; LRANGE gaps @mid @mid
        ZRANK zset @name; ZREVRANK zset @name; ZCOUNT zset 9 @mid; ZLEXCOUNT zset - [@name; ZRANGE zset @mid @mid
        ZREVRANGE zset @mid @mid; ZRANGEBYSCORE zset -inf +inf LIMIT @mid 9; ZREMRANGEBYRANK zset @mid @mid
        ZRANDMEMBER zset; ZRANDMEMBER zset 5; ZRANDMEMBER zset -5
        XINFO GROUPS stream; XINFO CONSUMERS stream group; XINFO STREAM stream FULL; XPENDING stream group
        """;

    [Fact]
    public void Every_data_command_is_measured_or_known_to_be_linear()
    {
        var covered = Parse(Requests)
            .Select(request => request.ToLowerInvariant().Split(' '))
            .SelectMany(words => new[] { words[0], string.Join('|', words.Take(2)) })
            .Concat($"{LinearCommands} {TrivialCommands}".Split(' '));
        var names = BuiltInCommands.Table.All.OfType<DataCommand>().SelectMany(command =>
            command.Keys.HasFixedKeys && command.Subcommands.Count > 0
                ? command.Subcommands.Where(sub => sub.Name != "help").Select(sub => $"{command.Name}|{sub.Name}")
                : [command.Name]);

        Assert.Equal("", string.Join(' ', names.Except(covered)));
    }

    [Fact]
    public void With_an_empty_cache_the_cost_of_access_by_key_does_not_depend_on_the_size() =>
        AssertIndependentOfSize(
            RequestsByKey, toleranceRows: 6 * MaxRowsPerLoad, prepare: store => store.Reopen(AmpleCacheBytes));

    [Fact]
    public void With_all_data_cached_the_cost_of_access_by_key_or_rank_does_not_depend_on_the_size()
    {
        const string FullScans = """
            KEYS *none; HVALS hash; LPOS list none; LPOS gaps none; COPY set new; ZCOUNT zset -inf +inf
            ZLEXCOUNT zset - +; XINFO STREAM stream FULL; XINFO GROUPS stream; XINFO CONSUMERS stream group
            """;
        foreach (var store in new[] { stores.Small, stores.Large })
        {
            store.Reopen(AmpleCacheBytes);
            Array.ForEach(Parse(FullScans), request => store.Execute(request.Split(' ')));
        }

        AssertIndependentOfSize(Requests, toleranceRows: 100, prepare: _ => { });
    }

    [Fact]
    public void A_rank_in_a_sorted_set_that_exceeds_the_cache_loads_only_a_few_leaves()
    {
        const long CacheBytes = 1 << 20; // The set takes about 5 MB.
        var store = stores.Large;
        store.Reopen(CacheBytes);
        Assert.Equal($":{SizedStores.LargeSize}", store.Run("ZCOUNT", "zset", "-inf", "+inf"));
        var evictionsBefore = store.CacheUsage.Evictions;

        var random = new Random(1);
        for (var i = 0; i < 1_000; i++)
        {
            var rank = random.Next(SizedStores.LargeSize);
            Assert.Equal($":{rank}", store.Run("ZRANK", "zset", SizedStores.GetName(rank)));
            Assert.InRange(store.RowsTouched, 1, 3 * MaxRowsPerLoad);
            Assert.InRange(store.CacheUsage.UsedBytes, 1, CacheBytes);
        }

        store.Run("ZRANDMEMBER", "zset", "20");
        Assert.InRange(store.RowsTouched, 1, 20 * MaxRowsPerLoad);
        Assert.True(store.CacheUsage.Evictions > evictionsBefore);
    }

    [Fact]
    public void The_number_of_keys_is_known_after_a_restart_without_loading_them()
    {
        stores.Large.Reopen();

        Assert.Equal($":{SizedStores.LargeSize + 11}", stores.Large.Run("DBSIZE"));
        Assert.InRange(stores.Large.RowsTouched, 0, MaxRowsPerLoad);
    }

    [Fact]
    public void Keys_that_have_expired_and_been_deleted_cost_nothing()
    {
        using var store = new CommandHarness(cacheBytes: AmpleCacheBytes);
        foreach (var numbers in Enumerable.Range(0, SizedStores.LargeSize).Chunk(SizedStores.ElementsPerRequest))
        {
            var pairs = numbers.SelectMany(i => new[] { SizedStores.GetName(i), "1" });
            Assert.Equal(":1", store.Run(["MSETEX", $"{numbers.Length}", .. pairs, "PX", "1"]));
        }

        store.Run("SET", "last", "1");
        store.NowMs++;
        Assert.Equal(":1", store.Run("DBSIZE"));

        while (store.SweepExpired())
        {
        }

        foreach (var (command, reply) in ReplyTable.Parse("""
            SCAN 0 → *2 $1 0 *1 $4 last
            KEYS * → *1 $4 last
            RANDOMKEY → $4 last
            DBSIZE → :1
            """))
        {
            Assert.Equal(reply, store.Run(command.Split(' ')));
            Assert.InRange(store.RowsTouched, 0, 10);
        }
    }

    internal static string[] Parse(string requests) =>
        requests.Split([';', '\n'], StringSplitOptions.TrimEntries | StringSplitOptions.RemoveEmptyEntries);

    private void AssertIndependentOfSize(string requests, int toleranceRows, Action<CommandHarness> prepare)
    {
        var failures = new List<string>();
        foreach (var request in Parse(requests))
        {
            var small = Measure(stores.Small, SizedStores.SmallSize, request);
            var large = Measure(stores.Large, SizedStores.LargeSize, request);
            if (large > small + toleranceRows)
            {
                failures.Add($"{request} touches {small} rows in the small store and {large} in the large one.");
            }
        }

        Assert.True(failures.Count == 0, string.Join('\n', failures));

        long Measure(CommandHarness store, int size, string request)
        {
            prepare(store);
            var text = new StringBuilder(request)
                .Replace("@name", SizedStores.GetName(size / 2))
                .Replace("@mid", $"{size / 2}")
                .Replace("@size", $"{size}");
            var reply = store.Run(RedisClient.SplitArguments(text.ToString()));
            if (reply.StartsWith('-'))
            {
                failures.Add($"{request} fails with {reply}");
            }

            return store.RowsTouched;
        }
    }
}
