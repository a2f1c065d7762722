namespace KvStore.Storage;

/// <summary>An item of the <see cref="CacheTable"/>.</summary>
/// <param name="hash">The <see cref="KeyComparer.HashKey"/> of the key.</param>
internal abstract class CacheItem(ReadOnlyMemory<byte> key, int hash)
{
    public ReadOnlyMemory<byte> Key => key;

    public int Hash => hash;
}
