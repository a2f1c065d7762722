using System.Text.RegularExpressions;
using KvStore.Client;

namespace KvStore.Transport;

/// <summary>What becomes of the arguments of <c>redis-server</c> that are not among the settings.</summary>
internal static partial class RedisArguments
{
    /// <summary>What to write in place of a replica's settings.</summary>
    public const string ReplicationAdvice =
        "Nodes elect their leader. Give each a NODE_ID, and the same NODES: see docs/how-to/change-members.md.";

    /// <summary>What to write in place of a file or an argument with users.</summary>
    public const string UsersAdvice =
        "Users are stored with the data. Set REDIS_PASSWORD, and add the others with ACL SETUSER.";

    /// <summary>What to write in place of disabled commands.</summary>
    public const string CommandsAdvice =
        "Set ALLOW_FLUSH=false to forbid flushes, and forbid other commands with ACL SETUSER default -COMMAND.";

    /// <summary>What to write in place of Redis's settings for TLS.</summary>
    public const string TlsAdvice =
        "TLS_CERT_FILE and TLS_KEY_FILE turn on TLS for the Redis port: see docs/how-to/secure.md#tls.";

    private const int DatabaseCount = 16;

    /// <summary>
    /// Returns whether an application works as well without an argument: it tunes Redis's own process, or asks for no
    /// more durability than KvStore always has.
    /// </summary>
    public static bool IsHarmless(string name, string? value) => name.ToLowerInvariant() switch
    {
        "databases" => ValueParser.ParseInteger(value ?? "") <= DatabaseCount,
        "bind" => value is "0.0.0.0" or "*", // The image listens on all addresses anyway.
        "cluster-enabled" or "daemonize" => ValueParser.ParseSwitch(value ?? "") == false,
        var other => Tuning().IsMatch(other),
    };

    /// <summary>Returns what to write in place of an argument; null if Redis has none like it either.</summary>
    public static string? FindAdvice(string name) => name.ToLowerInvariant().Split('-') switch
    {
        ["replicaof" or "slaveof" or "masterauth" or "masteruser" or "primaryauth" or "primaryuser"]
            or ["sentinel" or "replica" or "slave" or "min", ..] => ReplicationAdvice,
        ["cluster", ..] => "Set SHARD and SHARDS: see docs/how-to/run-shards.md.",
        ["user" or "aclfile"] => UsersAdvice,
        ["rename", "command"] => CommandsAdvice,
        ["tls", ..] => TlsAdvice,
        ["bind"] => "Set ASPNETCORE_URLS=http://HOST:8000. The Redis port uses the same host.",
        ["unixsocket" or "unixsocketperm"] => "Remove it, and let the clients connect to REDIS_PORT.",
        ["loadmodule"] => "Remove it: KvStore loads no modules.",
        ["include"] => "Write the lines that matter as arguments, as in --maxmemory 64mb.",
        ["databases"] => $"Use the {DatabaseCount} databases that it always has.",
        ["daemonize"] => "Remove it: a node runs in the foreground.",
        ["slowlog", ..] => "Remove it, and send CONFIG SET to the proxy once. That outlasts restarts.",
        _ => null,
    };

    [GeneratedRegex(
        "^(save|append(only|fsync|filename|dirname)|dbfilename|rdb.+|aof-.+|auto-aof-.+|no-appendfsync-on-rewrite"
        + "|stop-writes-on-bgsave-error|loglevel|logfile|pidfile|supervised|always-show-logo|ignore-warnings|hz"
        + "|dynamic-hz|io-threads.*|tcp-backlog|maxclients|maxmemory-samples|lfu-.+|lazyfree-.+|active.+|.+-max-(list"
        + "pack|ziplist|intset)-.+|list-compress-depth|client-output-buffer-limit|latency-.+|lua-time-limit"
        + "|busy-reply-threshold|repl-.+)$")]
    private static partial Regex Tuning();
}
