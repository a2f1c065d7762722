namespace KvStore.Node.Redis;

/// <summary>
/// The tips of <c>COMMAND INFO</c>. They tell a cluster client which nodes must get a command, and how to combine their
/// replies. See https://redis.io/docs/latest/develop/reference/command-tips/.
/// </summary>
internal static class CommandTips
{
    private const string AllNodes = "request_policy:all_nodes";
    private const string AllShards = "request_policy:all_shards";
    private const string MultiShard = "request_policy:multi_shard";
    private const string AllSucceeded = "response_policy:all_succeeded";
    private const string Sum = "response_policy:agg_sum";
    private const string Special = "response_policy:special";
    private const string AnyOutput = "nondeterministic_output";
    private const string AnyOrder = "nondeterministic_output_order";

    private static readonly (string[] Tips, string Commands)[] Groups =
    [
        // Redis has these sent to all nodes. Here their effects are replicated, and a reader endpoint refuses them.
        ([AllShards, AllSucceeded], "acl|deluser acl|setuser config|set script|flush"),

        ([AllShards, AllSucceeded],
            "flushall flushdb function|delete function|flush function|load function|restore memory|purge ping"),
        ([AllShards, "response_policy:one_succeeded"], "function|kill script|kill"),
        ([AllShards, "response_policy:agg_logical_and"], "script|exists"),
        ([AllShards, "response_policy:agg_min"], "wait waitaof"),
        ([AllShards, Sum], "dbsize"),
        ([AllShards, AnyOrder], "keys"),
        ([AllShards, Special, AnyOutput], "randomkey"),
        ([AnyOutput, AllShards, Special], "function|stats info memory|doctor memory|malloc-stats memory|stats"),
        ([AllNodes, AllSucceeded],
            "acl|save client|setinfo client|setname commandlog|reset config|resetstat config|rewrite script|load "
            + "slowlog|reset"),
        ([AllNodes, Sum], "latency|reset"),
        ([AllNodes, Sum, AnyOutput], "commandlog|len slowlog|len"),
        ([AllNodes, AnyOutput], "commandlog|get slowlog|get"),
        ([AnyOutput, AllNodes, Special], "latency|doctor latency|histogram latency|history latency|latest"),
        ([MultiShard], "mget"),
        ([MultiShard, AllSucceeded], "mset msetex"),
        ([MultiShard, Sum], "del exists touch unlink"),
        ([AnyOutput, "request_policy:special", Special], "scan"),
        ([AnyOutput],
            "client|info client|list cluster|getkeysinslot cluster|info cluster|links cluster|myshardid cluster|nodes "
            + "cluster|replicas cluster|shards cluster|slaves cluster|slots dump hpttl hrandfield hscan httl lastsave "
            + "object|encoding object|freq object|idletime object|refcount pttl spop srandmember sscan time ttl xadd "
            + "xautoclaim xclaim xinfo|consumers xpending xtrim zrandmember zscan"),
        ([AnyOrder],
            "command command|docs command|info command|list function|list hgetall hkeys hvals module|list sdiff "
            + "sinter smembers sunion"),
    ];

    private static readonly Dictionary<string, string[]> TipsByCommand = Groups
        .SelectMany(group => group.Commands.Split(' ').Select(name => (name, group.Tips)))
        .ToDictionary();

    /// <summary>Returns the tips for a name such as <c>get</c> or <c>config|set</c>; most have none.</summary>
    public static IReadOnlyList<string> Find(string name) => TipsByCommand.GetValueOrDefault(name, []);
}
