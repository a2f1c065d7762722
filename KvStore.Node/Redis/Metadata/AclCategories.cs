using System.Collections.Frozen;

namespace KvStore.Node.Redis.Metadata;

/// <summary>What a rule for users names together, as in <c>+@read</c>.</summary>
[Flags]
internal enum AclCategories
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
internal sealed record Subcommand(string Name, AclCategories Categories);

/// <summary>Which commands belong to which categories, as in Redis. Their flags say the rest.</summary>
internal static class CommandCategories
{
    private static readonly FrozenDictionary<string, AclCategories> ByCommand = Group(
        (AclCategories.Keyspace,
            "copy dbsize del dump exists expire expireat expiretime flushall flushdb keys move persist pexpire "
                + "pexpireat pexpiretime pttl randomkey rename renamenx restore scan touch ttl type unlink"),
        (AclCategories.Set,
            "sadd scard sdiff sdiffstore sinter sintercard sinterstore sismember smembers smismember smove sort sort_ro spop "
                + "srandmember srem sscan sunion sunionstore"),
        (AclCategories.SortedSet,
            "bzmpop bzpopmax bzpopmin sort sort_ro zadd zcard zcount zdiff zdiffstore zincrby zinter zintercard "
                + "zinterstore zlexcount zmpop zmscore zpopmax zpopmin zrandmember zrange zrangebylex zrangebyscore zrangestore zrank zrem "
                + "zremrangebylex zremrangebyrank zremrangebyscore zrevrange zrevrangebylex zrevrangebyscore zrevrank zscan zscore zunion "
                + "zunionstore"),
        (AclCategories.List,
            "blmove blmpop blpop brpop brpoplpush lindex linsert llen lmove lmpop lpop lpos lpush lpushx lrange lrem lset "
                + "ltrim rpop rpoplpush rpush rpushx sort sort_ro"),
        (AclCategories.Hash,
            "hdel hexists hexpire hexpireat hexpiretime hget hgetall hgetdel hgetex hincrby hincrbyfloat hkeys hlen hmget "
                + "hmset hpersist hpexpire hpexpireat hpexpiretime hpttl hrandfield hscan hset hsetex hsetnx hstrlen httl hvals"),
        (AclCategories.String,
            "append decr decrby delex digest get getdel getex getrange getset incr incrby incrbyfloat increx lcs mget "
                + "mset msetex msetnx psetex set setex setnx setrange strlen substr"),
        (AclCategories.Bitmap, "bitcount bitfield bitfield_ro bitop bitpos getbit setbit"),
        (AclCategories.HyperLogLog, "pfadd pfcount pfmerge"),
        (AclCategories.Geo,
            "geoadd geodist geohash geopos georadius georadius_ro georadiusbymember georadiusbymember_ro geosearch "
                + "geosearchstore"),
        (AclCategories.Stream,
            "xack xackdel xadd xautoclaim xcfgset xclaim xdel xdelex xidmprecord xlen xnack xpending xrange xread "
                + "xreadgroup xrevrange xsetid xtrim"),
        (AclCategories.Admin, "lastsave role"),
        (AclCategories.Dangerous, "flushall flushdb info keys lastsave restore role sort sort_ro"),
        (AclCategories.Connection,
            "auth command echo hello ping quit readonly readwrite reset select sentinel wait waitaof"),
        (AclCategories.Transaction, "discard exec multi unwatch watch"),
        (AclCategories.Scripting, "eval eval_ro evalsha evalsha_ro fcall fcall_ro"));

    private static readonly FrozenDictionary<string, Subcommand[]> ByParent = new[]
    {
        Split(
            "acl", AclCategories.None, "cat genpass help whoami",
            AclCategories.Admin, "deluser dryrun getuser list load log save setuser users"),
        Split(
            "client", AclCategories.Connection,
            "caching getname getredir help id info no-touch reply setinfo setname tracking trackinginfo",
            AclCategories.Admin, "kill list no-evict pause unblock unpause"),
        Split(
            "cluster", AclCategories.None,
            "countkeysinslot getkeysinslot help info keyslot links myid myshardid nodes shards slot-stats slots",
            AclCategories.Admin,
            "addslots addslotsrange bumpepoch count-failure-reports delslots delslotsrange failover flushslots forget meet migration "
            + "replicas replicate reset saveconfig set-config-epoch setslot slaves syncslots"),
        Split("command", AclCategories.Connection, "count docs getkeys getkeysandflags help info list"),
        Split("config", AclCategories.None, "help", AclCategories.Admin, "get resetstat rewrite set"),
        Split(
            "function",
            AclCategories.Scripting,
            "dump help kill list stats",
            AclCategories.Write,
            "delete flush load restore"),
        Split(
            "latency", AclCategories.None, "help", AclCategories.Admin, "doctor graph histogram history latest reset"),
        Split("memory", AclCategories.None, "doctor help malloc-stats purge stats", AclCategories.Read, "usage"),
        Split("module", AclCategories.None, "help", AclCategories.Admin, "list load loadex unload"),
        Split("object", AclCategories.Keyspace, "help", AclCategories.Read, "encoding freq idletime refcount"),
        Split(
            "pubsub",
            AclCategories.None,
            "help",
            AclCategories.PubSub,
            "channels numpat numsub shardchannels shardnumsub"),
        Split("script", AclCategories.Scripting, "debug exists flush help kill load"),
        Split("slowlog", AclCategories.None, "help", AclCategories.Admin, "get len reset"),
        Split(
            "xgroup",
            AclCategories.Stream,
            "help",
            AclCategories.Write,
            "create createconsumer delconsumer destroy setid"),
        Split("xinfo", AclCategories.Stream, "help", AclCategories.Read, "consumers groups stream"),
    }.ToFrozenDictionary();

    /// <summary>The parts of a command; none for most.</summary>
    public static Subcommand[] PartsOf(string command) => ByParent.GetValueOrDefault(command, []);

    /// <summary>The categories of a command as a whole.</summary>
    public static AclCategories Of(Command command)
    {
        var own = ByCommand.GetValueOrDefault(command.Name);
        var flags = command.Flags.Split(' ');
        if (command.Subcommands.Length > 0)
        {
            return own | AclCategories.Slow; // Its parts say more.
        }

        var isScript = own.HasFlag(AclCategories.Scripting); // What it calls is looked at by itself.
        return own | (flags.Contains("fast") ? AclCategories.Fast : AclCategories.Slow)
            | (flags.Contains("write") && !isScript ? AclCategories.Write : 0)
            | (flags.Contains("readonly") && !isScript ? AclCategories.Read : 0)
            | (flags.Contains("pubsub") ? AclCategories.PubSub : 0)
            | (flags.Contains("blocking") ? AclCategories.Blocking : 0)
            | (flags.Contains("admin") ? AclCategories.Admin | AclCategories.Dangerous : 0);
    }

    private static FrozenDictionary<string, AclCategories> Group(
        params ReadOnlySpan<(AclCategories Category, string Commands)> groups)
    {
        var found = new Dictionary<string, AclCategories>();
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
        string command, AclCategories all, string plain, AclCategories others = AclCategories.None, string names = "")
    {
        var more = others == AclCategories.Admin ? AclCategories.Admin | AclCategories.Dangerous : others;
        return new(command, [
            .. plain.Split(' ').Select(name => new Subcommand(name, all | AclCategories.Slow)),
            .. names.Split(' ', StringSplitOptions.RemoveEmptyEntries)
                .Select(name => new Subcommand(name, all | more | AclCategories.Slow)),
        ]);
    }
}
