namespace KvStore.Search;

/// <summary>What the search commands need to know about their client, whose keys a query does not name.</summary>
public interface ISearchCaller : IDataCaller
{
    /// <inheritdoc cref="IDataCaller.Require"/>
    static new ISearchCaller Require(Transaction txn) => txn.Caller as ISearchCaller ?? throw CreateUnknownError();

    /// <summary>Returns a short text that identifies the client's user, and changes with that user's rules.</summary>
    string DescribeUser();

    /// <summary>Returns whether a request has an access to every key that starts with a prefix.</summary>
    bool CanAccessPrefix(Arguments request, ReadOnlyMemory<byte> prefix, KeyAccess access, Transaction txn);

    /// <summary>Returns a test of whether a request may read a key.</summary>
    Func<ReadOnlyMemory<byte>, bool> CreateKeyFilter(Arguments request, Transaction txn);

    /// <summary>Runs an effect on a cursor once, if this run of the handler is the last.</summary>
    /// <exception cref="CommandException">The transaction has one already, whose memory is not counted yet.</exception>
    void Defer(Transaction txn, Action effect);
}
