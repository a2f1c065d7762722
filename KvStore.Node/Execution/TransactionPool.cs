using KvStore.Storage;

namespace KvStore.Node.Execution;

/// <summary>The idle transactions over the log tail. Thread-safe.</summary>
/// <remarks>
/// Unlike an <c>ObjectPool</c>, it is last in, first out: the loop then runs one script after another in the same
/// transaction, which still has the metadata of their collections.
/// </remarks>
internal sealed class TransactionPool(KeySource logTail)
{
    private const int MaxIdleCount = 256;

    private readonly Stack<Transaction> _idle = new();
    private readonly Lock _lock = new();

    public Transaction Rent()
    {
        lock (_lock)
        {
            if (_idle.TryPop(out var txn))
            {
                return txn;
            }
        }

        return new Transaction(logTail);
    }

    /// <summary>Takes back a transaction that nothing uses any more.</summary>
    public void Return(Transaction txn)
    {
        txn.Clear();
        lock (_lock)
        {
            if (_idle.Count < MaxIdleCount)
            {
                _idle.Push(txn);
            }
        }
    }
}
