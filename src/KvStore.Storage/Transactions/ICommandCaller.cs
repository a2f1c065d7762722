namespace KvStore.Storage;

/// <summary>
/// The client on whose behalf a transaction executes. The node extends this interface with the client's permissions.
/// </summary>
public interface ICommandCaller
{
    /// <summary>Ends the client's long-running command if it is no longer wanted. Thread-safe.</summary>
    /// <param name="steps">The <see cref="ExecutionBudget.Steps"/> that it has taken.</param>
    /// <exception cref="ExecutionAbortedException">It must end.</exception>
    void ThrowIfAborted(long steps)
    {
    }

    /// <summary>Returns the text of <c>INFO</c> for this client.</summary>
    /// <param name="sections">The section names in lower case; empty for the default sections.</param>
    string GetInfo(Transaction txn, IReadOnlySet<string> sections);
}
