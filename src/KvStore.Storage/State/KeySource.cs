namespace KvStore.Storage;

/// <summary>
/// A live, thread-safe view of the keyspace that transactions read from: either <see cref="NodeStore.Visible"/> or
/// <see cref="NodeStore.LogTail"/>.
/// </summary>
/// <param name="random">The source of collection IDs.</param>
public sealed class KeySource(NodeStore store, bool includesHidden, Random random)
{
    /// <summary>Whether the view includes the entries that are not visible yet.</summary>
    public bool IncludesHidden => includesHidden;

    /// <summary>Detects whether a key has changed since it was read.</summary>
    internal KeyChangeTracker Changes { get; } = store.Changes;

    /// <summary>The cluster's format version, which every node can read. See <see cref="FormatVersions"/>.</summary>
    public int Format => store.HardState.Format;

    /// <inheritdoc cref="NodeStore.Cache"/>
    internal StateCache Cache => store.Cache;

    /// <summary>The latest catalog in the view.</summary>
    public DatabaseCatalog Catalog => Cache.GetCatalog(includesHidden);

    /// <inheritdoc cref="NodeStore.DefaultKeyspaceEvents"/>
    public KeyspaceEventFlags DefaultKeyspaceEvents => store.DefaultKeyspaceEvents;

    /// <summary>Reads one <see cref="StoredKey"/>, even if it has expired.</summary>
    /// <param name="cacheOnly">
    /// True to return <see cref="ReadResult.NotCached"/> instead of blocking on a disk read.
    /// </param>
    public ReadResult Read(ReadOnlySpan<byte> key, bool cacheOnly = false) =>
        Read(key, KeyChangeTracker.HashKey(key), cacheOnly, fillCache: true);

    /// <inheritdoc cref="Read(ReadOnlySpan{byte}, bool)"/>
    /// <param name="fillCache">Whether a key that is read from disk may be cached.</param>
    public ReadResult Read(ReadOnlySpan<byte> key, int hash, bool cacheOnly, bool fillCache)
    {
        while (true)
        {
            var cache = Cache;
            var result = cache.Read(key, hash, includesHidden, cacheOnly, fillCache);
            if (!cache.IsRetired)
            {
                return result;
            }
        }
    }

    /// <summary>Fills a buffer with the random bytes that make a new collection's ID unique.</summary>
    public void GenerateId(Span<byte> id) => random.NextBytes(id);
}
