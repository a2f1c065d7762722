namespace KvStore.Proxy;

/// <summary>
/// Bounds the memory of the request bodies that a proxy holds. They pile up during an election, and arrive before a
/// node has authenticated their senders. This class is thread-safe.
/// </summary>
internal sealed class RequestBodyBudget
{
    public const long MaxBytes = 128 << 20;

    private long _reservedBytes;

    /// <summary>Reserves memory, unless that would exceed <see cref="MaxBytes"/>.</summary>
    public bool TryReserve(long bytes)
    {
        if (Interlocked.Add(ref _reservedBytes, bytes) <= MaxBytes)
        {
            return true;
        }

        Release(bytes);
        return false;
    }

    public void Release(long bytes) => Interlocked.Add(ref _reservedBytes, -bytes);
}
