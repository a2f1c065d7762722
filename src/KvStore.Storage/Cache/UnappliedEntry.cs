namespace KvStore.Storage;

/// <summary>
/// A log entry that the state machine does not contain yet. It also serves as the <see cref="Change"/> in the lists of
/// the two keyspace trees, which saves an object per entry.
/// </summary>
internal sealed class UnappliedEntry(
    Entry entry, UnappliedEntry? previous, NamespaceCounts counts, DatabaseCatalog catalog) : Change(previous)
{
    /// <summary>Whether local reads see the entry. All its writes appear at once.</summary>
    public volatile bool IsVisible;

    public override UnappliedEntry Owner => this;

    public Entry Entry => entry;

    public long Index { get; } = entry.Index;

    public LogPosition Position => new(entry.Term, Index);

    /// <summary>The index and the time of the last write up to here. Before the cache's first, the time is 0.</summary>
    public (long Index, long TimeMs) LastWrite { get; } =
        entry.IsWrite || previous is null ? (entry.Index, entry.TimeMs) : previous.LastWrite;

    /// <summary>The last entry up to here that writes rows of a search index; 0 if none is known.</summary>
    public long LastSearchWrite { get; } =
        !catalog.Indexes.IsEmpty && entry.WritesIndexRows() ? entry.Index : previous?.LastSearchWrite ?? 0;

    /// <summary>The counts after this entry and all before it.</summary>
    public NamespaceCounts Counts { get; set; } = counts;

    /// <summary>The catalog after this entry and all before it.</summary>
    public DatabaseCatalog Catalog => catalog;

    /// <summary>Whether the entry changes the <see cref="KeySummary"/> of any key.</summary>
    public bool ChangesKeyspace { get; set; }

    /// <summary>The trees of the collections, and then the versions of the keys, that the entry has written.</summary>
    public CacheItem[] Items { get; set; } = [];
}
