namespace KvStore.Node.Execution;

/// <summary>
/// The kinds of thread that can run a command's handler. <see cref="CommandExecutor"/> chooses among them and sets the
/// limits that apply on each.
/// </summary>
internal enum ExecutionThread
{
    /// <summary>
    /// A thread that other clients share and that must not wait for the disk: the one that submitted the command,
    /// usually a socket thread, or the replication loop when it executes a deferred command.
    /// </summary>
    Inline,

    /// <summary>A thread-pool thread, which can block on disk reads.</summary>
    ThreadPool,

    /// <summary>A thread created for one long-running command.</summary>
    Dedicated,

    /// <summary>The replication loop, which re-executes a command that failed validation.</summary>
    Loop,
}
