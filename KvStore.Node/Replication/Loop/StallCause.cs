namespace KvStore.Node.Replication;

/// <summary>Why a thread makes no progress.</summary>
internal enum StallCause
{
    /// <summary>The operating system does not tell.</summary>
    Unknown,

    /// <summary>The thread sleeps, waiting for I/O or a lock.</summary>
    Blocked,

    /// <summary>The thread computes.</summary>
    Busy,

    /// <summary>The thread could run, but gets too little CPU time.</summary>
    Starved,
}
