using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>What the data commands need to know about the client on whose behalf a transaction executes.</summary>
public interface IDataCaller : ICommandCaller
{
    /// <summary>Whether the node's <c>ALLOW_FLUSH</c> setting lets the client delete all keys.</summary>
    bool CanFlush { get; }

    /// <summary>The memory that all clients of the node may hold together.</summary>
    long ClientMemoryBytes { get; }

    /// <summary>Returns the caller of a transaction. Fails closed: an unknown caller has no permissions.</summary>
    /// <exception cref="CommandException">The transaction has no Redis caller.</exception>
    static IDataCaller Require(Transaction txn) => txn.Caller as IDataCaller ?? throw CreateUnknownError();

    /// <summary>Returns whether a request may read every key, besides those that it names.</summary>
    bool CanReadAllKeys(Arguments request, Transaction txn);

    /// <summary>Creates the error for a transaction whose caller's permissions cannot be checked.</summary>
    protected static CommandException CreateUnknownError() =>
        new("NOPERM The caller is unknown, so its permissions cannot be checked");
}
