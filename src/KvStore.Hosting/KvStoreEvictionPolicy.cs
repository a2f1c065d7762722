namespace Aspire.Hosting;

/// <summary>Which keys a full database gives up. These are the values of Redis's <c>maxmemory-policy</c>.</summary>
public enum KvStoreEvictionPolicy
{
    /// <summary>The least recently used.</summary>
    AllKeysLru,

    /// <summary>The least frequently used.</summary>
    AllKeysLfu,

    /// <summary>The least recently modified.</summary>
    AllKeysLrm,

    /// <summary>Any.</summary>
    AllKeysRandom,

    /// <summary>The least recently used of those with a TTL.</summary>
    VolatileLru,

    /// <summary>The least frequently used of those with a TTL.</summary>
    VolatileLfu,

    /// <summary>The least recently modified of those with a TTL.</summary>
    VolatileLrm,

    /// <summary>Any with a TTL.</summary>
    VolatileRandom,

    /// <summary>Those that expire first.</summary>
    VolatileTtl,

    /// <summary>None. Writes that add data are refused.</summary>
    NoEviction,
}
