namespace KvStore.Node.Execution;

/// <summary>The result of running a command's handler once.</summary>
internal enum ExecutionOutcome
{
    /// <summary>The handler returned. The command's transaction holds its read set and its writes.</summary>
    Completed,

    /// <summary>
    /// The handler was interrupted because it exceeded the limits of the thread that ran it. A dedicated thread has no
    /// limits; there, the data that the handler was reading has changed, which counts as a failed validation.
    /// </summary>
    NeedsOffload,

    /// <summary>The handler threw an unexpected exception, which has been logged.</summary>
    Failed,

    /// <summary>The handler read damaged data, which the store has reported. The command is rejected.</summary>
    DataDamaged,
}
