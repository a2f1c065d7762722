namespace KvStore.Storage;

/// <summary>
/// The client on whose behalf a transaction executes. The node extends this interface with the client's permissions.
/// </summary>
public interface ICommandCaller
{
    /// <summary>Whether the client has been killed, so that its long-running command must end. Thread-safe.</summary>
    bool IsKilled => false;

    /// <summary>Returns the text of <c>INFO</c> for this client.</summary>
    /// <param name="sections">The section names in lower case; empty for the default sections.</param>
    string GetInfo(Transaction txn, IReadOnlySet<string> sections);
}
