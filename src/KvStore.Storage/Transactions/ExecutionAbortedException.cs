namespace KvStore.Storage;

/// <summary>
/// Ends a command for good, for example at its deadline. The caller discards all writes of the transaction. Handlers
/// must let the exception propagate.
/// </summary>
/// <remarks>A Lua script cannot catch an <see cref="OperationCanceledException"/>.</remarks>
/// <param name="message">The error for the client, which starts with a Redis error code.</param>
public class ExecutionAbortedException(string message) : OperationCanceledException(message)
{
    /// <summary>The message without its error code.</summary>
    public string Description => Message[(Message.IndexOf(' ') + 1)..];
}
