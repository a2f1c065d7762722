namespace KvStore.Node.Sharding;

/// <summary>Whether a shard belongs to its cluster. Only a member's users can be trusted.</summary>
internal enum ShardMembership
{
    /// <summary>It has the cluster's users, and gets their changes. A cluster without shards counts as one.</summary>
    Member,

    /// <summary>It has yet to get the cluster's users, which will replace its own.</summary>
    Joining,

    /// <summary>It no longer belongs to the cluster, so it misses the changes of the users.</summary>
    Former,
}
