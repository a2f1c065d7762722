using System.Collections.Frozen;

namespace KvStore.Node.Redis.Metadata;

/// <summary>Commands of Redis that this store does without, and what to do instead.</summary>
internal static class UnsupportedCommands
{
    private static readonly FrozenDictionary<string, string> Advice = ((IEnumerable<(string[] Names, string Advice)>)
    [
        (["save", "bgsave", "bgrewriteaof"],
            "every write is on disk already, and 'KvStore.Node snapshot save' makes a backup"),
        (["sync", "psync", "replconf"],
            "a Redis cannot follow this store: 'KvStore.Node import' copies to it what this one holds"),
        (["replicaof", "slaveof", "failover"],
            "the nodes elect who leads, and POST /admin/handover/NODE by HTTP chooses one"),
        (["shutdown"], "end the process of the node"),
        (["swapdb"], "there is one database"),
        (["asking", "restore-asking", "trimslots"], "every node has all keys"),
        (["debug", "pfdebug", "pfselftest"], "it is for tests of Redis itself"),
        (["migrate"], "'KvStore.Node import' copies all keys, and DUMP and RESTORE one"),
    ]).SelectMany(group => group.Names.Select(name => (name, group.Advice)))
        .ToFrozenDictionary(pair => pair.name, pair => pair.Advice, StringComparer.OrdinalIgnoreCase);

    /// <summary>What to do instead of a command; null for one that nobody knows.</summary>
    public static string? Find(string name) => Advice.GetValueOrDefault(name);
}
