namespace KvStore.Storage;

/// <summary>An item of the <see cref="CacheTable"/>.</summary>
/// <param name="hash">The <see cref="KeyComparer.HashKey"/> of the key.</param>
internal abstract class CacheItem(ReadOnlyMemory<byte> key, int hash)
{
    public ReadOnlyMemory<byte> Key => key;

    public int Hash => hash;

    /// <summary>The reference bit of the CLOCK algorithm: whether the item was used since the last sweep.</summary>
    public bool IsReferenced { get; set; }

    /// <summary>Frees what has not been used since the last sweep, and clears the reference bits of the rest.</summary>
    /// <param name="wantedBytes">The item may stop once it has freed this much.</param>
    /// <returns>False if it has stopped early, so that the next sweep must continue with this item.</returns>
    public abstract bool Sweep(CacheTable table, long wantedBytes);
}
