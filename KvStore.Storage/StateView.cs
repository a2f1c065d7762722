namespace KvStore.Storage;

/// <summary>
/// A key with its value, the version that wrote it, and when it ends: milliseconds since 1970, 0 for never.
/// </summary>
internal readonly record struct StateRow(
    ReadOnlyMemory<byte> Key,
    long Index,
    ReadOnlyMemory<byte> Value,
    long ExpiresAtMs = 0,
    DataType Type = DataType.String)
{
    /// <summary>On disk version and end stand before the value, big-endian, and what it is.</summary>
    public const int HeaderBytes = (2 * sizeof(long)) + 1;

    // What is deleted has ended before all times.
    private const long DeletedMs = long.MinValue;
    private const long ExpiredMs = long.MinValue + 1;

    /// <summary>Of a change: whether the key has no value any more.</summary>
    public bool IsDeleted => ExpiresAtMs <= ExpiredMs;

    /// <summary>Of a change: whether it has none because its time was over.</summary>
    public bool IsExpiration => ExpiresAtMs == ExpiredMs;

    /// <summary>
    /// When there is something to delete: all that stands under a key, or fields of a hash; 0 for never.
    /// </summary>
    public long NextExpiryMs => ElementRow.IsElementKey(Key.Span) ? 0
        : Type == DataType.Hash
            && CollectionMetadata.Parser.ParseFrom(Value.Span).NextFieldExpiryMs is > 0 and var nextMs
            && (ExpiresAtMs == 0 || nextMs < ExpiresAtMs) ? nextMs
        : ExpiresAtMs;

    /// <summary>What a write leaves behind.</summary>
    public static StateRow FromWrite(Entry write) => new(
        write.Key.Memory, write.Index, write.Value.Memory,
        write.IsExpiration ? ExpiredMs : write.IsDelete ? DeletedMs : write.ExpiresAtMs, write.Type);

    /// <summary>From what stands on disk, which must stay as it is.</summary>
    public static StateRow Decode(ReadOnlyMemory<byte> key, ReadOnlyMemory<byte> row) => new(
        key, BinaryPrimitives.ReadInt64BigEndian(row.Span), row[HeaderBytes..],
        BinaryPrimitives.ReadInt64BigEndian(row.Span[sizeof(long)..]), DecodeType(row.Span));

    /// <summary>What that is which stands on disk.</summary>
    public static DataType DecodeType(ReadOnlySpan<byte> row) => (DataType)row[HeaderBytes - 1];

    /// <summary>Writes what stands on disk.</summary>
    public void Encode(IBufferWriter<byte> output)
    {
        var row = output.GetSpan(HeaderBytes + Value.Length);
        BinaryPrimitives.WriteInt64BigEndian(row, Index);
        BinaryPrimitives.WriteInt64BigEndian(row[sizeof(long)..], ExpiresAtMs);
        row[HeaderBytes - 1] = (byte)Type;
        Value.Span.CopyTo(row[HeaderBytes..]);
        output.Advance(HeaderBytes + Value.Length);
    }

    /// <summary>Where the keys from one on begin on disk: before them stands when values end.</summary>
    public static ReadOnlyMemory<byte> GetSeekKey(ReadOnlyMemory<byte> key) =>
        key.Span is [] or [0, ..] ? new byte[] { 1 } : key;

    /// <summary>Rows with newer ones in their places, deleted ones too.</summary>
    /// <param name="newer">In the same order.</param>
    public static IEnumerable<StateRow> Merge(
        IEnumerable<StateRow> newer, IEnumerable<StateRow> older, bool isReverse = false)
    {
        using var next = newer.GetEnumerator();
        var isMore = next.MoveNext();
        foreach (var row in older)
        {
            var order = -1;
            for (; isMore && (order = Order(next.Current, row)) < 0; isMore = next.MoveNext())
            {
                yield return next.Current;
            }

            if (!isMore || order != 0)
            {
                yield return row;
            }
        }

        for (; isMore; isMore = next.MoveNext())
        {
            yield return next.Current;
        }

        int Order(in StateRow a, in StateRow b) => isReverse ? Compare(b, a) : Compare(a, b);
    }

    /// <summary>The same for several, of which each has newer rows than those before it.</summary>
    public static IEnumerable<StateRow> Merge(ReadOnlySpan<IEnumerable<StateRow>> rows, bool isReverse = false) =>
        rows switch
        {
            [] => [],
            [var only] => only,
            _ => Merge(
                Merge(rows[(rows.Length / 2)..], isReverse), Merge(rows[..(rows.Length / 2)], isReverse), isReverse),
        };

    public static int Compare(StateRow a, StateRow b) => a.Key.Span.SequenceCompareTo(b.Key.Span);
}

/// <summary>Everything that a node shows, as of one instant; any one thread may read it.</summary>
/// <param name="newer">
/// The entries that are newer than the state, in the order of the log. Who reads first sorts them.
/// </param>
internal sealed class StateView(IStorageView state, IEnumerable<Entry> newer) : IDisposable
{
    /// <summary>Up to here everything is in the view; it may show single entries above.</summary>
    public required long Index { get; init; }

    /// <summary>Where the terms began.</summary>
    public LogTerms Terms { get; init; } = LogTerms.Empty;

    /// <summary>The last entry that it shows.</summary>
    public LogPosition Token => Terms.PositionAt(Newer.Select(row => row.Index).Append(Index).Max());

    /// <summary>
    /// Values that ended until then are not shown, in milliseconds since 1970; 0 for what the log says, which is the
    /// same on all nodes.
    /// </summary>
    public long NowMs { get; init; }

    /// <summary>Whether a key is for whoever reads; null when all are.</summary>
    public Predicate<ReadOnlyMemory<byte>>? KeyFilter { get; set; }

    private List<StateRow> Newer => field ??= [.. UnappliedEntries.Merge(newer)];

    // Ids of collections that the newer entries have dropped, and whose elements are in the state yet.
    private HashSet<ByteString> Dropped =>
        field ??= newer.SelectMany(entry => entry.DroppedCollectionIds).ToHashSet(KeyComparer.Instance);

    /// <summary>The keys, in the order of their bytes. Whoever asks again ends the reading before.</summary>
    /// <param name="from">Only this key and those behind it.</param>
    public IEnumerable<StateRow> Rows(ReadOnlyMemory<byte> from = default) =>
        AllRows(from)
            .TakeWhile(row => !ElementRow.IsElementKey(row.Key.Span))
            .Where(row => KeyFilter?.Invoke(row.Key) != false);

    /// <summary>The same, and behind them the elements of all collections.</summary>
    public IEnumerable<StateRow> AllRows(ReadOnlyMemory<byte> from = default)
    {
        var first = StateRow.GetSeekKey(from);
        var next = Newer.FindIndex(row => row.Key.Span.SequenceCompareTo(first.Span) >= 0);
        return StateRow.Merge(
            next < 0 ? [] : Newer[next..], state.Rows(first).Select(row => StateRow.Decode(row.Key, row.Value)))
            .Where(row =>
                (row.ExpiresAtMs == 0 || row.ExpiresAtMs > NowMs)
                && (Dropped.Count == 0 || !Dropped.Contains(IdOf(row))));
    }

    public void Dispose() => state.Dispose();

    private static ByteString IdOf(StateRow row) =>
        ElementRow.IsElementKey(row.Key.Span)
            ? UnsafeByteOperations.UnsafeWrap(row.Key.Slice(1, ElementRow.IdBytes))
            : ByteString.Empty;
}
