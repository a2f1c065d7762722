namespace KvStore.Node.Runtime;

/// <summary>
/// Why a write that has reached the replication loop is not in the log yet. Traces and metrics use these names, and
/// docs/reference/telemetry.md#why-a-write-waits gives the deadline of each.
/// </summary>
internal enum WaitReason
{
    /// <summary>The write does not wait.</summary>
    None,

    /// <summary>All writes wait for more writes to share their fsync.</summary>
    GroupCommit,

    /// <summary>All writes wait so that the next leader can catch up.</summary>
    LeadershipTransfer,

    /// <summary>All writes wait until the previous leader can no longer report a key as expired.</summary>
    PreviousLease,

    /// <summary>All writes wait until the followers of a new leader have said how much space they have.</summary>
    HeadroomReports,

    /// <summary>All writes wait until enough of the committed entries are applied.</summary>
    ApplyBacklog,

    /// <summary>All writes wait for a long command that has conflicted with them too often.</summary>
    ExclusiveCommand,

    /// <summary>Another large write is being logged, and this one is large too, or must not interrupt it.</summary>
    LargeWrite,

    /// <summary>The write is large, and its own fragments are being replicated.</summary>
    Fragments,

    /// <summary>An earlier command of the same connection waits.</summary>
    EarlierCommand,

    /// <summary>The write runs on a worker thread, because it needs the disk or takes long.</summary>
    Worker,

    /// <summary>The write's connection has had its turn, or is part of a bulk load. Other clients go first.</summary>
    BulkLoad,

    /// <summary>The write's proxy has yet to receive earlier replies that the log does not hold.</summary>
    Proxy,

    /// <summary>The write's client has yet to read the large replies to its earlier commands.</summary>
    Client,

    /// <summary>Eviction has to bring a database back to its <c>maxmemory</c>.</summary>
    SizeLimit,

    /// <summary>Eviction and a compaction have to free space on the disk or within the quota.</summary>
    Quota,
}
