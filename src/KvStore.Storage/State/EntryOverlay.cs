using System.Runtime.InteropServices;

namespace KvStore.Storage;

/// <summary>
/// What a fixed list of unapplied entries does to the rows on disk: the last write to a key wins, a flush deletes the
/// earlier rows, and a dropped collection loses its elements. One thread at a time may use it.
/// </summary>
/// <remarks>
/// Together with the disk as it was when the list was copied, this is the keyspace at one point in time.
/// <see cref="PinnedState"/> looks keys up in it, and <see cref="StateView"/> scans it. The overlay owns nothing that
/// must be released, and stays valid when its entries are applied or truncated. It sorts on first use, so that the
/// reader pays for that and not the replication loop.
/// </remarks>
/// <param name="entries">In log order. There can be gaps, because entries can become visible out of order.</param>
internal sealed class EntryOverlay(List<Entry> entries)
{
    private LogPosition? _flush;

    /// <summary>The index of the last entry that changes anything, or 0 if there is none.</summary>
    public long LastWriteIndex => entries.FindLast(static entry => entry.RowCount > 0 || entry.DeletesAll)?.Index ?? 0;

    // The last entry that deletes all keys. Its index is 0 if there is none.
    private LogPosition Flush => _flush ??= FindLast(static entry => entry.DeletesAll).GetValueOrDefault();

    // A lookup sorts only the top-level keys, because one entry can have millions of elements.
    private List<Write> KeyWrites => field ??= Sort(static entry => entry.KeyCount);

    private List<Write> AllWrites => field ??= Sort(static entry => entry.RowCount);

    private HashSet<ByteString> DroppedCollectionIds =>
        field ??= entries.SelectMany(entry => entry.DroppedCollectionIds).ToHashSet(KeyComparer.Instance);

    /// <summary>Returns the position of the last entry that matches, or null if none does.</summary>
    public LogPosition? FindLast(Predicate<Entry> match) =>
        entries.FindLast(match) is { } entry ? new LogPosition(entry.Term, entry.Index) : null;

    /// <summary>Reads a <see cref="StoredKey"/>, even if it has expired; null if the row on disk applies.</summary>
    public ReadResult? Read(ReadOnlySpan<byte> key)
    {
        var found = Search(KeyWrites, key);
        if (found >= 0 && KeyWrites[found] is var (row, term) && !IsRemoved(row))
        {
            return ReadResult.FromRow(row, new LogPosition(term, row.Index));
        }

        return Flush.Index > 0 ? new ReadResult(null, Flush) : null;
    }

    /// <summary>Returns a test of whether a key's row on disk is outdated. The keys must come in order.</summary>
    /// <param name="start">The first key that may come.</param>
    public Func<ReadOnlySpan<byte>, bool> CreateKeyFilter(ReadOnlySpan<byte> start)
    {
        var writes = KeyWrites;
        var isFlushed = Flush.Index > 0;
        var found = Search(writes, start);
        var position = found < 0 ? ~found : found;
        return key =>
        {
            var order = 1;
            while (position < writes.Count && (order = key.SequenceCompareTo(writes[position].Key.Span)) > 0)
            {
                position++;
            }

            return isFlushed || order == 0;
        };
    }

    /// <summary>Enumerates the rows that exist in a range, even if they have expired.</summary>
    /// <param name="applied">The range's rows on disk, in key order.</param>
    public IEnumerable<StateRow> Scan(KeyRange range, IEnumerable<StateRow> applied) =>
        Merge(GetRows(AllWrites, range), applied);

    /// <summary>Enumerates the top-level keys in a range that match, even if they have expired.</summary>
    /// <param name="applied">The range's matching rows on disk, in key order.</param>
    public IEnumerable<StateRow> ScanKeys(
        KeyRange range, Func<ReadOnlySpan<byte>, bool> isMatch, IEnumerable<StateRow> applied) =>
        Merge(GetRows(KeyWrites, range).Where(row => isMatch(row.Key.Span)), applied);

    private static IEnumerable<StateRow> GetRows(List<Write> writes, KeyRange range)
    {
        var found = Search(writes, range.Start.Span);
        return writes
            .Skip(found < 0 ? ~found : found)
            .Select(write => write.Row)
            .TakeWhile(row => KeyRange.IsBefore(row.Key.Span, range.End));
    }

    private static int Search(List<Write> writes, ReadOnlySpan<byte> key) =>
        CollectionsMarshal.AsSpan(writes).BinarySearch(new SearchKey(key));

    private IEnumerable<StateRow> Merge(IEnumerable<StateRow> written, IEnumerable<StateRow> applied) =>
        StateRow.Merge(written, applied).Where(row => !row.IsDeleted && !IsRemoved(row));

    private List<Write> Sort(Func<Entry, int> getRowCount) => WriteSorter.Sort<Write>(
        [.. entries.SelectMany(
            entry => Enumerable.Range(0, getRowCount(entry)), (entry, i) => new Write(entry.GetRow(i), entry.Term))]);

    // Whether an entry has deleted the row without naming it.
    private bool IsRemoved(in StateRow row) =>
        (row.Index < Flush.Index && !ElementRow.IsReservedKey(row.Key.Span))
        || (ElementRow.IsElementKey(row.Key.Span)
            && DroppedCollectionIds.Count > 0
            && DroppedCollectionIds.Contains(ElementRow.GetCollectionId(row.Key)));

    private readonly record struct Write(StateRow Row, long Term) : IKeyed
    {
        public ReadOnlyMemory<byte> Key => Row.Key;
    }

    private readonly ref struct SearchKey(ReadOnlySpan<byte> key) : IComparable<Write>
    {
        private readonly ReadOnlySpan<byte> _key = key;

        public int CompareTo(Write other) => _key.SequenceCompareTo(other.Key.Span);
    }
}
