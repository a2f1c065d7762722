namespace KvStore.Storage;

/// <summary>
/// A point-in-time view of the whole keyspace: the state machine overlaid with unapplied entries. Any thread may read
/// the view, but only one at a time, and starting an enumeration invalidates the previous one.
/// </summary>
/// <param name="unapplied">
/// The overlay in log order. It is sorted on first use, so that the reader pays for that and not the replication loop.
/// </param>
internal sealed class StateView(IStorageView state, IEnumerable<Entry> unapplied) : IDisposable
{
    /// <summary>The index up to which the view contains every entry. It may also contain some later ones.</summary>
    public required long Index { get; init; }

    /// <summary>The first index of each term, for mapping indexes to log positions.</summary>
    public LogTerms Terms { get; init; } = LogTerms.Empty;

    /// <summary>The session token for a client that has read the view: the position of its last entry.</summary>
    public LogPosition Token => Terms.PositionAt(UnappliedRows.Select(row => row.Index).Append(Index).Max());

    /// <summary>
    /// The cluster time against which TTLs are evaluated. With 0, expired rows remain until the log deletes them, so
    /// all nodes produce the same view for the same index.
    /// </summary>
    public long NowMs { get; init; }

    /// <summary>Restricts <see cref="Rows"/> to the keys that the reader may access. Null allows all keys.</summary>
    public Predicate<ReadOnlyMemory<byte>>? KeyFilter { get; set; }

    private List<StateRow> UnappliedRows => field ??= [.. UnappliedEntries.Merge(unapplied)];

    // Collections that unapplied entries have dropped, but whose elements are still in the state machine.
    private HashSet<ByteString> DroppedCollectionIds =>
        field ??= unapplied.SelectMany(entry => entry.DroppedCollectionIds).ToHashSet(KeyComparer.Instance);

    /// <summary>Enumerates the live top-level rows at or after <paramref name="from"/> in key order.</summary>
    public IEnumerable<StateRow> Rows(ReadOnlyMemory<byte> from = default) => AllRows(from)
        .TakeWhile(row => !ElementRow.IsElementKey(row.Key.Span))
        .Where(row => KeyFilter is null || KeyFilter(row.Key));

    /// <summary>
    /// Enumerates the live top-level rows and then the element rows of all collections, in key order, ignoring
    /// <see cref="KeyFilter"/>.
    /// </summary>
    public IEnumerable<StateRow> AllRows(ReadOnlyMemory<byte> from = default)
    {
        var seekKey = StateRow.GetSeekKey(from);
        var start = UnappliedRows.FindIndex(row => row.Key.Span.SequenceCompareTo(seekKey.Span) >= 0);
        var overlay = start < 0 ? [] : UnappliedRows[start..];
        var applied = state.Rows(seekKey).Select(row => StateRow.Decode(row.Key, row.Value));
        return StateRow.Merge(overlay, applied).Where(IsLive);
    }

    public void Dispose() => state.Dispose();

    private bool IsLive(StateRow row)
    {
        // This also excludes tombstones, whose expiry is negative.
        if (row.ExpiresAtMs != 0 && row.ExpiresAtMs <= NowMs)
        {
            return false;
        }

        return DroppedCollectionIds.Count == 0
            || !ElementRow.IsElementKey(row.Key.Span)
            || !DroppedCollectionIds.Contains(UnsafeByteOperations.UnsafeWrap(row.Key.Slice(1, ElementRow.IdBytes)));
    }
}
