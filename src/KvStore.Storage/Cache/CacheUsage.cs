namespace KvStore.Storage;

/// <summary>The state of a node's cache. The counts start when the store is opened.</summary>
/// <param name="BudgetBytes">The size of the cache, including the storage engine's part.</param>
/// <param name="UsedBytes">An estimate of the memory in use, including all that the storage engine holds.</param>
/// <param name="Hits">How often a key was found in memory.</param>
/// <param name="Misses">How often a key, or a run of elements, had to be read from the storage engine.</param>
/// <param name="Evictions">The number of keys, and of leaves of collections, that were evicted.</param>
/// <param name="RowsLoaded">The number of rows that those misses have read.</param>
/// <param name="Engine">The storage engine's part of <paramref name="UsedBytes"/>.</param>
public readonly record struct CacheUsage(
    long BudgetBytes, long UsedBytes, long Hits, long Misses, long Evictions, long RowsLoaded, EngineMemory Engine);
