namespace KvStore.Storage;

/// <summary>
/// Interrupts a command's handler so that it can start over in another way. This is control flow, not an error: a
/// transaction buffers its writes, so the run has had no effect. Handlers must let the exception propagate.
/// </summary>
/// <remarks>A Lua script cannot catch an <see cref="OperationCanceledException"/>.</remarks>
public sealed class ExecutionInterruptedException(Interruption reason)
    : OperationCanceledException("The command was interrupted, and has to run again.")
{
    /// <summary>Why the handler cannot continue.</summary>
    public Interruption Reason => reason;
}
