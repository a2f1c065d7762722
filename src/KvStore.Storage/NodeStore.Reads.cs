namespace KvStore.Storage;

/// <content>
/// The read path. A read asks the <see cref="StateCache"/>, which goes to the engine for what it lacks. An entry is
/// written to the engine before the cache lets go of it, so a concurrent apply cannot hide a row from a reader.
/// </content>
public sealed partial class NodeStore
{
    /// <summary>The keyspace including all entries that have been made visible. Thread-safe.</summary>
    public KeySource Visible { get; }

    /// <summary>The keyspace including every entry in the log, whether visible or not. Thread-safe.</summary>
    public KeySource LogTail { get; }

    /// <summary>The cache that readers use. A truncation or a snapshot replaces it. Thread-safe.</summary>
    internal StateCache Cache => _cache;

    /// <summary>The size and the counters of the cache. Thread-safe.</summary>
    public CacheUsage CacheUsage => _cacheCounters.GetUsage(
        _cacheBytes + _engine.BlockCache.CapacityBytes,
        (_cache.UsedBytes * HeapOverheadFactor) + _engine.BlockCache.UsedBytes);

    /// <inheritdoc cref="StateCache.GetCatalogAt"/>
    public DatabaseCatalog GetCatalogAt(long index) => LatestCache.GetCatalogAt(index);

    /// <summary>Opens a point-in-time view of the visible keyspace. Call it on the replication loop.</summary>
    /// <param name="visibleIndex">The index up to which every entry is visible.</param>
    /// <param name="prefixOnly">Whether to exclude visible entries after <paramref name="visibleIndex"/>.</param>
    /// <param name="nowMs">The cluster time against which the view evaluates TTLs.</param>
    public StateView OpenView(long visibleIndex, bool prefixOnly, long nowMs)
    {
        var entries = CopyEntries(_cache, entry => entry.IsVisible && (!prefixOnly || entry.Index <= visibleIndex));
        return new StateView(_engine.OpenView(_cache.Family), entries)
        {
            Index = visibleIndex,
            Terms = Terms,
            NowMs = nowMs
        };
    }

    /// <summary>Opens a point-in-time view of the state machine alone, including expired rows.</summary>
    public StateView OpenAppliedView() => new(_engine.OpenView(_cache.Family), []) { Index = AppliedIndex };

    private static List<Entry> CopyEntries(StateCache cache, Predicate<UnappliedEntry> filter)
    {
        var entries = new List<Entry>();
        foreach (var entry in cache.Entries)
        {
            if (filter(entry))
            {
                entries.Add(entry.Entry);
            }
        }

        return entries;
    }
}
