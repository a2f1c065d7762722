using System.Collections.Frozen;

namespace KvStore.Node.Redis.Commands;

/// <summary>What a rule for users names together, as in <c>+@read</c>.</summary>
[Flags]
internal enum Categories
{
    None = 0,
    Keyspace = 1 << 0,
    Read = 1 << 1,
    Write = 1 << 2,
    Set = 1 << 3,
    SortedSet = 1 << 4,
    List = 1 << 5,
    Hash = 1 << 6,
    String = 1 << 7,
    Array = 1 << 8,
    Bitmap = 1 << 9,
    HyperLogLog = 1 << 10,
    Geo = 1 << 11,
    Stream = 1 << 12,
    PubSub = 1 << 13,
    Admin = 1 << 14,
    Fast = 1 << 15,
    Slow = 1 << 16,
    Blocking = 1 << 17,
    Dangerous = 1 << 18,
    Connection = 1 << 19,
    Transaction = 1 << 20,
    Scripting = 1 << 21,
}

/// <summary>A part of a command, which rules for users can name: <c>+config|get</c>.</summary>
internal sealed record Subcommand(string Name, Categories Categories);

/// <summary>Which commands belong to which categories, as in Redis. Their flags say the rest.</summary>
internal static class CommandCategories
{
    private static readonly FrozenDictionary<string, Categories> ByCommand = Group(
        (Categories.Keyspace, "copy dbsize del dump exists expire expireat expiretime flushall flushdb keys move persist pexpire "
            + "pexpireat pexpiretime pttl randomkey rename renamenx restore scan touch ttl type unlink"),
        (Categories.Set, "sadd scard sdiff sdiffstore sinter sintercard sinterstore sismember smembers smismember smove sort sort_ro spop "
            + "srandmember srem sscan sunion sunionstore"),
        (Categories.SortedSet, "bzmpop bzpopmax bzpopmin sort sort_ro zadd zcard zcount zdiff zdiffstore zincrby zinter zintercard "
            + "zinterstore zlexcount zmpop zmscore zpopmax zpopmin zrandmember zrange zrangebylex zrangebyscore zrangestore zrank zrem "
            + "zremrangebylex zremrangebyrank zremrangebyscore zrevrange zrevrangebylex zrevrangebyscore zrevrank zscan zscore zunion "
            + "zunionstore"),
        (Categories.List, "blmove blmpop blpop brpop brpoplpush lindex linsert llen lmove lmpop lpop lpos lpush lpushx lrange lrem lset "
            + "ltrim rpop rpoplpush rpush rpushx sort sort_ro"),
        (Categories.Hash, "hdel hexists hexpire hexpireat hexpiretime hget hgetall hgetdel hgetex hincrby hincrbyfloat hkeys hlen hmget "
            + "hmset hpersist hpexpire hpexpireat hpexpiretime hpttl hrandfield hscan hset hsetex hsetnx hstrlen httl hvals"),
        (Categories.String, "append decr decrby delex digest get getdel getex getrange getset incr incrby incrbyfloat increx lcs mget "
            + "mset msetex msetnx psetex set setex setnx setrange strlen substr"),
        (Categories.Bitmap, "bitcount bitfield bitfield_ro bitop bitpos getbit setbit"),
        (Categories.HyperLogLog, "pfadd pfcount pfmerge"),
        (Categories.Geo, "geoadd geodist geohash geopos georadius georadius_ro georadiusbymember georadiusbymember_ro geosearch "
            + "geosearchstore"),
        (Categories.Stream, "xack xackdel xadd xautoclaim xcfgset xclaim xdel xdelex xidmprecord xlen xnack xpending xrange xread "
            + "xreadgroup xrevrange xsetid xtrim"),
        (Categories.Admin, "lastsave role"),
        (Categories.Dangerous, "flushall flushdb info keys lastsave restore role sort sort_ro"),
        (Categories.Connection, "auth command echo hello ping quit readonly readwrite reset select sentinel wait waitaof"),
        (Categories.Transaction, "discard exec multi unwatch watch"),
        (Categories.Scripting, "eval eval_ro evalsha evalsha_ro fcall fcall_ro"));

    private static readonly FrozenDictionary<string, Subcommand[]> ByParent = new[]
    {
        Split(
            "acl", Categories.None, "cat genpass help whoami",
            Categories.Admin, "deluser dryrun getuser list load log save setuser users"),
        Split(
            "client", Categories.Connection,
            "caching getname getredir help id info no-touch reply setinfo setname tracking trackinginfo",
            Categories.Admin, "kill list no-evict pause unblock unpause"),
        Split(
            "cluster", Categories.None,
            "countkeysinslot getkeysinslot help info keyslot links myid myshardid nodes shards slot-stats slots",
            Categories.Admin,
            "addslots addslotsrange bumpepoch count-failure-reports delslots delslotsrange failover flushslots forget meet migration "
            + "replicas replicate reset saveconfig set-config-epoch setslot slaves syncslots"),
        Split("command", Categories.Connection, "count docs getkeys getkeysandflags help info list"),
        Split("config", Categories.None, "help", Categories.Admin, "get resetstat rewrite set"),
        Split("function", Categories.Scripting, "dump help kill list stats", Categories.Write, "delete flush load restore"),
        Split("latency", Categories.None, "help", Categories.Admin, "doctor graph histogram history latest reset"),
        Split("memory", Categories.None, "doctor help malloc-stats purge stats", Categories.Read, "usage"),
        Split("module", Categories.None, "help", Categories.Admin, "list load loadex unload"),
        Split("object", Categories.Keyspace, "help", Categories.Read, "encoding freq idletime refcount"),
        Split("pubsub", Categories.None, "help", Categories.PubSub, "channels numpat numsub shardchannels shardnumsub"),
        Split("script", Categories.Scripting, "debug exists flush help kill load"),
        Split("slowlog", Categories.None, "help", Categories.Admin, "get len reset"),
        Split("xgroup", Categories.Stream, "help", Categories.Write, "create createconsumer delconsumer destroy setid"),
        Split("xinfo", Categories.Stream, "help", Categories.Read, "consumers groups stream"),
    }.ToFrozenDictionary();

    /// <summary>The parts of a command; none for most.</summary>
    public static Subcommand[] PartsOf(string command) => ByParent.GetValueOrDefault(command, []);

    /// <summary>The categories of a command as a whole.</summary>
    public static Categories Of(Command command)
    {
        var own = ByCommand.GetValueOrDefault(command.Name);
        var flags = command.Flags.Split(' ');
        if (command.Subcommands.Length > 0)
        {
            return own | Categories.Slow; // Its parts say more.
        }

        var isScript = own.HasFlag(Categories.Scripting); // What it calls is looked at by itself.
        return own | (flags.Contains("fast") ? Categories.Fast : Categories.Slow)
            | (flags.Contains("write") && !isScript ? Categories.Write : 0)
            | (flags.Contains("readonly") && !isScript ? Categories.Read : 0)
            | (flags.Contains("pubsub") ? Categories.PubSub : 0)
            | (flags.Contains("blocking") ? Categories.Blocking : 0)
            | (flags.Contains("admin") ? Categories.Admin | Categories.Dangerous : 0);
    }

    private static FrozenDictionary<string, Categories> Group(params ReadOnlySpan<(Categories Category, string Commands)> groups)
    {
        var found = new Dictionary<string, Categories>();
        foreach (var (category, commands) in groups)
        {
            foreach (var command in commands.Split(' '))
            {
                found[command] = found.GetValueOrDefault(command) | category;
            }
        }

        return found.ToFrozenDictionary();
    }

    // What is for administrators can do harm.
    private static KeyValuePair<string, Subcommand[]> Split(
        string command, Categories all, string plain, Categories others = Categories.None, string names = "")
    {
        var more = others == Categories.Admin ? Categories.Admin | Categories.Dangerous : others;
        return new(command, [
            .. plain.Split(' ').Select(name => new Subcommand(name, all | Categories.Slow)),
            .. names.Split(' ', StringSplitOptions.RemoveEmptyEntries).Select(name => new Subcommand(name, all | more | Categories.Slow)),
        ]);
    }
}
