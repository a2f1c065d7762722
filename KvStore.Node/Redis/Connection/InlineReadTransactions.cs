using KvStore.Node.Execution;
using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>
/// The reusable transactions for reads that are served inline. They belong to threads rather than to connections, so
/// they stay in the processor's cache, and an idle connection does not keep the values of its last read alive.
/// </summary>
internal sealed class InlineReadTransactions(KeySource visible) : IDisposable
{
    private readonly ThreadLocal<Transaction> _singleKey = new(() => Create(visible, isSingleKey: true));
    private readonly ThreadLocal<Transaction> _multiKey = new(() => Create(visible, isSingleKey: false));

    /// <summary>Returns the calling thread's transaction. The caller must not use it across an await.</summary>
    public Transaction Get(bool isSingleKey) => (isSingleKey ? _singleKey : _multiKey).Value!;

    public void Dispose()
    {
        _singleKey.Dispose();
        _multiKey.Dispose();
    }

    private static Transaction Create(KeySource visible, bool isSingleKey)
    {
        var txn = new Transaction(visible, isSingleKey);
        txn.Budget.MaxSteps = CommandExecutor.MaxSharedThreadSteps;
        return txn;
    }
}
