namespace KvStore.Storage;

/// <summary>
/// A point-in-time view of the whole keyspace: the state machine overlaid with unapplied entries. Any thread may read
/// the view, but only one at a time.
/// </summary>
public sealed class StateView : IDisposable
{
    private const int BatchBytes = 32 << 10;

    private static readonly Comparer<StateRow> KeyOrder =
        Comparer<StateRow>.Create(static (a, b) => a.Key.Span.SequenceCompareTo(b.Key.Span));

    private readonly IStorageView _state;
    private readonly IEnumerable<Entry> _unapplied;
    private long? _flushIndex;

    /// <param name="unapplied">
    /// The overlay in log order. It is sorted on first use, so that the reader pays for that and not the replication
    /// loop.
    /// </param>
    internal StateView(IStorageView state, IEnumerable<Entry> unapplied)
    {
        _state = state;
        _unapplied = unapplied;
    }

    /// <summary>The index up to which the view contains every entry. It may also contain some later ones.</summary>
    public required long Index { get; init; }

    /// <summary>The first index of each term, for mapping indexes to log positions.</summary>
    internal LogTerms Terms { get; init; } = LogTerms.Empty;

    /// <summary>The session token for a client that has read the view: the position of its last entry.</summary>
    public LogPosition Token =>
        Terms.PositionAt(UnappliedRows.Select(row => row.Index).Append(Index).Append(FlushIndex).Max());

    /// <summary>
    /// The cluster time against which TTLs are evaluated. With 0, expired rows remain until the log deletes them, so
    /// all nodes produce the same view for the same index.
    /// </summary>
    internal long NowMs { get; init; }

    /// <summary>The catalog as of the view. The first use may read the disk.</summary>
    public DatabaseCatalog Catalog => field ??= Scan(KeyRange.WithPrefix(DatabaseCatalog.RowKey))
        .Select(row => DatabaseCatalog.Decode(row))
        .FirstOrDefault(DatabaseCatalog.Initial);

    private List<StateRow> UnappliedRows => field ??= WriteSorter.Sort<StateRow>(
        [.. _unapplied.SelectMany(entry => Enumerable.Range(0, entry.RowCount).Select(entry.GetRow))]);

    // The index of the latest unapplied entry that deletes all keys, or 0 if there is none.
    private long FlushIndex => _flushIndex ??= _unapplied.LastOrDefault(entry => entry.DeletesAll)?.Index ?? 0;

    // Collections that unapplied entries have dropped, but whose elements are still in the state machine.
    private HashSet<ByteString> DroppedCollectionIds =>
        field ??= _unapplied.SelectMany(entry => entry.DroppedCollectionIds).ToHashSet(KeyComparer.Instance);

    /// <summary>Returns the length that <see cref="WithWholeString"/> gives the row of a chunked string.</summary>
    public static long GetChunkedStringBytes(StateRow row) =>
        CollectionMetadata.Parser.ParseFrom(row.Value.Span).StringBytes;

    /// <summary>
    /// Enumerates the live top-level rows of a database in the order of <see cref="StoredKey.GetRange"/>, with their
    /// keys as clients name them. A hash whose fields have all expired is left out.
    /// </summary>
    /// <param name="withStrings">False if the values of strings are not needed, which may then be empty.</param>
    /// <param name="prefix">The bytes with which the keys must start.</param>
    /// <param name="after">The key after which to start, or null to start with the first.</param>
    public IEnumerable<StateRow> Rows(
        int database = 0, bool withStrings = true, byte[]? prefix = null, byte[]? after = null) =>
        Scan(StoredKey.GetRange(Catalog.GetNamespace(database), prefix, after), withStrings)
            .Where(row => !HasOnlyExpiredFields(row))
            .Select(row => row with { Key = StoredKey.Decode(row.Key) });

    /// <summary>Returns one of the <see cref="Rows"/>, with a chunked string assembled into a plain one.</summary>
    public StateRow WithWholeString(StateRow row) => row.Type == DataType.ChunkedString ? AssembleString(row) : row;

    /// <summary>
    /// Enumerates the live top-level rows of all namespaces under their stored keys, and then the element rows of all
    /// collections, in key order.
    /// </summary>
    public IEnumerable<StateRow> AllRows(ReadOnlyMemory<byte> from = default) => Scan(new KeyRange(from));

    /// <summary>Releases the point-in-time view.</summary>
    public void Dispose() => _state.Dispose();

    private IEnumerable<StateRow> Scan(KeyRange range, bool withStrings = true)
    {
        var seekKey = StateRow.GetSeekKey(range.Start);
        var start = UnappliedRows.BinarySearch(new StateRow(seekKey, Index: 0, Value: default), KeyOrder);
        var overlay = UnappliedRows
            .Skip(start < 0 ? ~start : start)
            .TakeWhile(row => KeyRange.IsBefore(row.Key.Span, range.End));
        return StateRow.Merge(overlay, ScanApplied(range with { Start = seekKey }, withStrings)).Where(IsLive);
    }

    // The engine's view has a single iterator. Each batch seeks again, so that enumerations can be nested.
    private IEnumerable<StateRow> ScanApplied(KeyRange range, bool withStrings)
    {
        var batch = new List<StateRow>();
        var batchBytes = 0;
        var next = range.Start.ToArray();
        while (next is not null && KeyRange.IsBefore(next, range.End))
        {
            batch.Clear();
            batchBytes = 0;
            next = _state.Visit(next, AddToBatch);
            foreach (var row in batch)
            {
                yield return row;
            }
        }

        bool AddToBatch(ReadOnlySpan<byte> key, ReadOnlySpan<byte> stored)
        {
            if (!KeyRange.IsBefore(key, range.End))
            {
                return false;
            }

            var isNeeded = withStrings || StateRow.DecodeType(stored) != DataType.String;
            var copied = isNeeded ? stored : stored[..StateRow.HeaderBytes];
            batch.Add(StateRow.Decode(key.ToArray(), copied.ToArray()));
            batchBytes += key.Length + copied.Length;
            return batchBytes < BatchBytes;
        }
    }

    private StateRow AssembleString(StateRow row)
    {
        var metadata = CollectionMetadata.Parser.ParseFrom(row.Value.Span);
        var chunks = Scan(KeyRange.WithPrefix(TreeId.OfCollection(metadata.Id).Prefix));
        return row with { Value = ChunkRow.Assemble(metadata, chunks), Type = DataType.String };
    }

    private bool HasOnlyExpiredFields(StateRow row)
    {
        var nextExpiryMs = KeySummary.Of(row).FieldExpiryMs;
        if (nextExpiryMs == 0 || nextExpiryMs > NowMs)
        {
            return false;
        }

        var metadata = CollectionMetadata.Parser.ParseFrom(row.Value.Span);
        var expired = FieldExpiryRow.GetExpiredRange(nextExpiryMs, NowMs);
        var (start, end) = TreeId.OfCollection(metadata.ExpiryIndexId).ToStoredRange(expired);
        return Scan(new KeyRange(start, end)).LongCount() >= metadata.Count;
    }

    private bool IsLive(StateRow row)
    {
        // This also excludes tombstones, whose expiry is negative.
        if (row.ExpiresAtMs != 0 && row.ExpiresAtMs <= NowMs)
        {
            return false;
        }

        if (row.Index < FlushIndex && !ElementRow.IsReservedKey(row.Key.Span))
        {
            return false;
        }

        return DroppedCollectionIds.Count == 0
            || !ElementRow.IsElementKey(row.Key.Span)
            || !DroppedCollectionIds.Contains(ElementRow.GetCollectionId(row.Key));
    }
}
