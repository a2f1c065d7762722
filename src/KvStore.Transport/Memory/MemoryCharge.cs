namespace KvStore.Transport;

/// <summary>
/// The share of one buffer or collection in a <see cref="MemoryAccount"/>. Its owner states the size after each change,
/// and so never has to pair an addition with a subtraction. Keep it in a field that is not read-only. Not thread-safe.
/// </summary>
/// <param name="account">Null if the memory is not a client's.</param>
public struct MemoryCharge(MemoryAccount? account, MemoryUse use)
{
    // Sizes are rounded down to this, so short requests and replies never touch the budget's lock.
    private const long UnitBytes = 1 << 10;

    private MemoryUse _use = use;

    /// <summary>What is charged now.</summary>
    public long Bytes { get; private set; }

    /// <summary>Charges memory that is already in use. This can disconnect the largest holder.</summary>
    public void Set(long bytes)
    {
        var rounded = Round(bytes);
        if (rounded != Bytes)
        {
            account?.Add(_use, rounded - Bytes);
            Bytes = rounded;
        }
    }

    /// <summary>Charges memory that the caller can do without.</summary>
    /// <returns>False, with nothing changed, if the charge would get this very client disconnected.</returns>
    public bool TrySet(long bytes)
    {
        var rounded = Round(bytes);
        if (rounded != Bytes && account?.TryAdd(_use, rounded - Bytes) == false)
        {
            return false;
        }

        Bytes = rounded;
        return true;
    }

    /// <summary>Takes over bytes for which <see cref="MemoryAccount.TryReserveAsync"/> has succeeded.</summary>
    public void OnReserved(long bytes) => Bytes += bytes;

    /// <summary>Keeps the memory, for another use.</summary>
    public void ChangeUse(MemoryUse newUse)
    {
        if (Bytes != 0 && newUse != _use)
        {
            account?.Move(_use, newUse, Bytes);
        }

        _use = newUse;
    }

    private static long Round(long bytes) => bytes & ~(UnitBytes - 1);
}
