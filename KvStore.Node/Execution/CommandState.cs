namespace KvStore.Node.Execution;

/// <summary>Who has a <see cref="PendingCommand"/>. Only that owner may change it.</summary>
internal enum CommandState
{
    /// <summary>It has not been queued yet.</summary>
    New,

    /// <summary>The loop has it: in the queue, waiting for its turn, or while its result is being confirmed.</summary>
    Queued,

    /// <summary>The loop has sent it to a worker thread.</summary>
    Offloaded,

    /// <summary>It waits for a key to receive a value.</summary>
    Blocked,

    /// <summary>Its writes are in the log, and wait for their quorum.</summary>
    Logged,

    /// <summary>It has its result.</summary>
    Done,
}
