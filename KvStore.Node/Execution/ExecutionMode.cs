namespace KvStore.Node.Execution;

/// <summary>
/// Where a command's handler runs, and what keeps concurrent writes from making its result wrong.
/// <see cref="ExecutionPolicy"/> has the limits of each mode, and leads from one to the next.
/// </summary>
internal enum ExecutionMode
{
    /// <summary>On the thread that received a read, from memory only. The result is validated.</summary>
    Inline,

    /// <summary>On the thread pool, which can wait for the disk. The result is validated.</summary>
    ThreadPool,

    /// <summary>On a thread of its own, for as long as it takes. The result is validated.</summary>
    Dedicated,

    /// <summary>On the replication loop, where no write can interleave, from memory only. Writes start here.</summary>
    LoopCached,

    /// <summary>On the replication loop, with access to the disk. It is for a write that has conflicted.</summary>
    Loop,

    /// <summary>On a thread of its own, while all other writes wait.</summary>
    Exclusive,

    /// <summary>On the thread pool, against a state that the loop has pinned. It is for reads.</summary>
    PinnedThreadPool,

    /// <summary>On a thread of its own, against a state that the loop has pinned. It is for reads.</summary>
    PinnedDedicated,
}
