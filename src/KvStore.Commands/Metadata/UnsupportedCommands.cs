namespace KvStore.Commands;

/// <summary>
/// The Redis commands that are deliberately not implemented. ACL rules may name them, and the error that a client gets
/// for one says what to do instead.
/// </summary>
public static class UnsupportedCommands
{
    /// <summary>Returns the advice for an unsupported command, or null for any other name.</summary>
    public static string? FindAdvice(string name) => name.ToLowerInvariant() switch
    {
        "save" or "bgsave" or "bgrewriteaof" =>
            "every write is already on disk; use 'kvstore snapshot save' for a backup, or 'kvstore export'",
        "psync" => "Redis cannot replicate from this store; use 'kvstore export' to copy the data to it",
        "replicaof" or "slaveof" or "failover" =>
            "the nodes elect the leader; use 'kvstore transfer-leader' to choose one",
        "shutdown" => "stop the node's process instead",
        "asking" or "trimslots" => "no slot is ever split between two shards",
        "debug" or "pfdebug" or "pfselftest" => "it exists only to test Redis itself",
        "migrate" => "use 'kvstore export' to copy all keys, or DUMP and RESTORE to copy one",
        "ft.config" => "search has no settings; pass DIALECT or TIMEOUT with a query",
        "ft.drop" => "use FT.DROPINDEX",
        "ft.tagvals" => "use FT.AGGREGATE with GROUPBY",
        "ft.hybrid" => "use FT.SEARCH with a query before =>[KNN ...]",
        "ft.explain" or "ft.explaincli" or "ft.profile" => "search has no reports on a query's plan",
        "ft.spellcheck" or "ft.dictadd" or "ft.dictdel" or "ft.dictdump" => "search for %word% to allow for a typo",
        "ft.sugadd" or "ft.sugget" or "ft.sugdel" or "ft.suglen" => "search for word* to complete a word",
        "ft.synupdate" or "ft.syndump" => "list the synonyms in the query, as in (sofa|couch)",
        _ => null,
    };
}
