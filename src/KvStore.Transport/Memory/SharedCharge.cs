namespace KvStore.Transport;

/// <summary>
/// The size of objects that several clients keep alive together. They count in full for each client, but only once in
/// the <see cref="MemoryBudget"/>. Thread-safe.
/// </summary>
public sealed class SharedCharge(long bytes)
{
    private int _holderCount;

    /// <summary>Charges a client for the objects. Each call needs one of <see cref="Release"/>.</summary>
    public void Retain(MemoryAccount account, MemoryUse use) =>
        account.Budget.AddShared(account, use, bytes, affectsTotal: Interlocked.Increment(ref _holderCount) == 1);

    /// <summary>Undoes <see cref="Retain"/>. This is necessary even after the account has been disposed.</summary>
    public void Release(MemoryAccount account, MemoryUse use) =>
        account.Budget.AddShared(account, use, -bytes, affectsTotal: Interlocked.Decrement(ref _holderCount) == 0);
}
