namespace KvStore.Storage;

/// <summary>Whether a large state machine is being written fast, and with what. It decides how to apply best.</summary>
public enum BulkLoad
{
    /// <summary>The data is small, or there are few writes.</summary>
    None,

    /// <summary>
    /// Mostly rows that replace others or are soon deleted, as in a job queue. That can go on forever and among reads,
    /// so they are applied as usual.
    /// </summary>
    Overwrites,

    /// <summary>Mostly new rows that stay in SST files. They are ingested in large batches.</summary>
    Rows,

    /// <summary>
    /// Mostly values that go to blob files. They are written to the memtable in small batches, because RocksDB could
    /// only separate ingested values in a compaction.
    /// </summary>
    Blobs,
}
