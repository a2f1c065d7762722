namespace KvStore.Tests.Simulation;

/// <summary>
/// What runs besides plain writes. Each seed enables its own subset. To add a workload, name it here and start it in
/// <see cref="Simulation.StartWorkloads"/>.
/// </summary>
internal enum Workload
{
    LinearizableReads,
    SessionReads,
    LeaseReads,
    SortedSets,
    Expiration,
    IdempotentRetries,
    LongRunningCommands,

    /// <summary>Several databases and binary keys; clients also move keys, and swap and flush databases.</summary>
    Databases,

    /// <summary>Clients watch the changes, and resume their streams on other nodes.</summary>
    Watchers,

    /// <summary>Clients block on lists, to which another client pushes.</summary>
    BlockedClients,

    /// <summary>The nodes compare their state hashes every few seconds.</summary>
    StateComparison,

    /// <summary>The leader writes continuous backups, and random points are restored from them.</summary>
    Backups,

    /// <summary>A client pipelines writes and reads of one key, in bursts that can fill the log.</summary>
    Pipelines,

    /// <summary>A client reads all keys and collections in one command, while the others write.</summary>
    LongReads,

    /// <summary>Clients renew the TTL of a key and of a hash field just as it runs out, while others read it.</summary>
    Renewals,

    /// <summary>A proxy's session loses its connections, and recovers its replies from the receipts.</summary>
    ProxySessions,

    /// <summary>An operator keeps changing the limits and the policies of all databases but the first.</summary>
    Eviction,

    /// <summary>Clients read on any node under a read index. So do those of long reads, renewals and shards.</summary>
    FollowerReads,

    /// <summary>A client changes search indexes and their documents in every way, and queries any node.</summary>
    Search,
}
