namespace KvStore.Storage;

/// <summary>
/// Which keys a database gives up when it is full: Redis's <c>maxmemory-policy</c>. The <c>Volatile</c> policies evict
/// only keys that have a TTL. The numbers are stored, and must never change.
/// </summary>
public enum EvictionPolicy
{
    /// <summary>None. Writes that add data are refused.</summary>
    NoEviction = 0,

    /// <summary>The least recently used.</summary>
    AllKeysLru = 1,

    /// <summary>The least frequently used.</summary>
    AllKeysLfu = 2,

    /// <summary>The least recently modified.</summary>
    AllKeysLrm = 3,

    /// <summary>Any.</summary>
    AllKeysRandom = 4,

    /// <summary>The least recently used with a TTL.</summary>
    VolatileLru = 5,

    /// <summary>The least frequently used with a TTL.</summary>
    VolatileLfu = 6,

    /// <summary>The least recently modified with a TTL.</summary>
    VolatileLrm = 7,

    /// <summary>Any with a TTL.</summary>
    VolatileRandom = 8,

    /// <summary>Those that expire first.</summary>
    VolatileTtl = 9,
}
