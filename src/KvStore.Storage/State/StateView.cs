namespace KvStore.Storage;

/// <summary>
/// The whole keyspace at one point in time, for reading it in key order: an iterator of the storage engine under an
/// <see cref="EntryOverlay"/>. Any thread may read the view, but only one at a time.
/// </summary>
/// <remarks>
/// Listings, snapshots and backups read everything once. Unlike a <see cref="PinnedState"/>, the view therefore
/// bypasses the state cache and the engine's block cache, and so does not evict what clients are using.
/// </remarks>
public sealed class StateView : IDisposable
{
    private const int BatchBytes = 32 << 10;

    private readonly IStorageView _state;
    private readonly EntryOverlay _overlay;

    /// <param name="unapplied">The entries that the view includes and the state machine lacks, in log order.</param>
    internal StateView(IStorageView state, List<Entry> unapplied)
    {
        _state = state;
        _overlay = new EntryOverlay(unapplied);
    }

    /// <summary>The index up to which the view contains every entry. It may also contain some later ones.</summary>
    public required long Index { get; init; }

    /// <summary>The first index of each term, for mapping indexes to log positions.</summary>
    internal LogTerms Terms { get; init; } = LogTerms.Empty;

    /// <summary>The counts at the end of the log, which can be ahead of the view.</summary>
    internal NamespaceCounts Counts { get; init; }

    /// <summary>The session token for a client that has read the view: the position of its last entry.</summary>
    public LogPosition Token => Terms.PositionAt(Math.Max(Index, _overlay.LastWriteIndex));

    /// <summary>
    /// The cluster time against which TTLs are evaluated. With 0, expired rows remain until the log deletes them, so
    /// all nodes produce the same view for the same index.
    /// </summary>
    public long NowMs { get; internal init; }

    /// <summary>Makes every enumeration throw once it is canceled, also one that has nothing to return yet.</summary>
    public CancellationToken CancellationToken { get; set; }

    /// <summary>The catalog as of the view. The first use may read the disk.</summary>
    public DatabaseCatalog Catalog => field ??= Scan(KeyRange.WithPrefix(DatabaseCatalog.RowKey))
        .Select(row => DatabaseCatalog.Decode(row))
        .FirstOrDefault(DatabaseCatalog.Initial);

    /// <summary>Returns the length that <see cref="WithWholeString"/> gives the row of a chunked string.</summary>
    public static long GetChunkedStringBytes(StateRow row) =>
        CollectionMetadata.Parser.ParseFrom(row.Value.Span).StringBytes;

    /// <summary>Estimates the <see cref="Rows"/> of a database without reading them.</summary>
    public KeyCounts EstimateCounts(int database) => Counts[Catalog.GetNamespace(database)];

    /// <summary>
    /// Enumerates the live top-level rows of a database in the order of <see cref="StoredKey.GetRange"/>, with their
    /// keys as clients name them. A hash whose fields have all expired is left out.
    /// </summary>
    /// <param name="withStrings">False if the values of strings are not needed, which may then be empty.</param>
    /// <param name="prefix">The bytes with which the keys must start.</param>
    /// <param name="after">The key after which to start, or null to start with the first.</param>
    public IEnumerable<StateRow> Rows(
        int database = 0, bool withStrings = true, byte[]? prefix = null, byte[]? after = null) =>
        ToClientRows(Scan(StoredKey.GetRange(Catalog.GetNamespace(database), prefix, after), withStrings));

    /// <summary>Lazily looks keys up among the <see cref="Rows"/>, in the order of the disk.</summary>
    /// <remarks>
    /// A seek for a deleted key passes all tombstones up to the next row. So the keys before that row are known to be
    /// missing too, and need no seek of their own.
    /// </remarks>
    /// <inheritdoc cref="Rows" path="/param[@name='withStrings']"/>
    public IEnumerable<(DatabaseKey Key, StateRow? Row)> FindAll(IEnumerable<DatabaseKey> keys, bool withStrings = true)
    {
        var sorted = keys.Select(key => (Key: key, Stored: Catalog.ToStoredKey(key))).ToList();
        sorted.Sort(static (a, b) => a.Stored.Span.SequenceCompareTo(b.Stored.Span));
        byte[]? nextApplied = [];
        foreach (var (key, stored) in sorted)
        {
            CancellationToken.ThrowIfCancellationRequested();
            var applied = new List<StateRow>(capacity: 1);
            if (!KeyRange.IsBefore(stored.Span, nextApplied))
            {
                byte[]? found = null;
                var following = _state.Visit(stored.Span, (rowKey, value) =>
                {
                    found = rowKey.ToArray();
                    applied.AddRange(rowKey.SequenceEqual(stored.Span) ? [Copy(rowKey, value, withStrings)] : []);
                    return false;
                });
                nextApplied = applied.Count > 0 ? following : found;
            }

            var range = new KeyRange(stored, KeyRange.Successor(stored.Span));
            yield return (key, ToClientRows(WithOverlay(range, applied)).Cast<StateRow?>().FirstOrDefault());
        }
    }

    /// <summary>Enumerates the source code of the function libraries.</summary>
    public IEnumerable<ReadOnlyMemory<byte>> FunctionLibraries() =>
        Scan(KeyRange.WithPrefix(ElementRow.CreateKey(ElementRow.FunctionsId.Span, [FunctionRow.LibraryTag])))
            .Select(row => row.Value);

    /// <summary>Returns one of the <see cref="Rows"/>, with a chunked string assembled into a plain one.</summary>
    public StateRow WithWholeString(StateRow row) => row.Type.IsChunked ? AssembleString(row) : row;

    /// <summary>
    /// Enumerates the live top-level rows of all namespaces under their stored keys, and then the element rows of all
    /// collections, in key order.
    /// </summary>
    public IEnumerable<StateRow> AllRows(ReadOnlyMemory<byte> from = default) => Scan(new KeyRange(from));

    /// <summary>Releases the point-in-time view.</summary>
    public void Dispose() => _state.Dispose();

    /// <summary>Enumerates the live rows in a range of stored keys or of elements.</summary>
    internal IEnumerable<StateRow> Scan(KeyRange range, bool withStrings = true)
    {
        range = range with { Start = StateRow.GetSeekKey(range.Start) };
        return WithOverlay(range, ScanApplied(range, withStrings));
    }

    private static StateRow Copy(ReadOnlySpan<byte> key, ReadOnlySpan<byte> stored, bool withStrings)
    {
        var isNeeded = withStrings || !StateRow.DecodeType(stored).IsInline;
        return StateRow.Decode(key.ToArray(), (isNeeded ? stored : stored[..StateRow.HeaderBytes]).ToArray());
    }

    private IEnumerable<StateRow> WithOverlay(KeyRange range, IEnumerable<StateRow> applied) =>
        _overlay.Scan(range, applied).Where(row => row.ExpiresAtMs == 0 || row.ExpiresAtMs > NowMs);

    private IEnumerable<StateRow> ToClientRows(IEnumerable<StateRow> stored) => stored
        .Where(row => !Catalog.IsForeignStored(row.Key) && !HasOnlyExpiredFields(row))
        .Select(row => row with { Key = StoredKey.Decode(row.Key) });

    // The engine's view has a single iterator. Each batch seeks again, so that enumerations can be nested.
    private IEnumerable<StateRow> ScanApplied(KeyRange range, bool withStrings)
    {
        var batch = new List<StateRow>();
        var batchBytes = 0;
        var next = range.Start.ToArray();
        while (next is not null && KeyRange.IsBefore(next, range.End))
        {
            CancellationToken.ThrowIfCancellationRequested();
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

            batch.Add(Copy(key, stored, withStrings));
            batchBytes += key.Length + StateRow.HeaderBytes + batch[^1].Value.Length;
            return batchBytes < BatchBytes;
        }
    }

    private StateRow AssembleString(StateRow row)
    {
        var metadata = CollectionMetadata.Parser.ParseFrom(row.Value.Span);
        var chunks = Scan(KeyRange.WithPrefix(TreeId.OfCollection(metadata.Id).Prefix));
        return row.WithWholeString(ChunkRow.Assemble(metadata, chunks));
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
}
