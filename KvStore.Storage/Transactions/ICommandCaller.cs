namespace KvStore.Storage.Transactions;

/// <summary>Tells a command about the node that carries it out.</summary>
internal interface ICommandCaller
{
    /// <summary>Some sections of the node's description, or the usual ones when none is named.</summary>
    string Describe(Transaction txn, IReadOnlySet<string> sections);
}
