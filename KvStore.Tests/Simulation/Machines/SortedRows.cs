using System.Runtime.InteropServices;

namespace KvStore.Tests.Simulation;

/// <summary>A key-value pair on a <see cref="MemoryDisk"/>.</summary>
internal readonly record struct DiskRow(byte[] Key, byte[] Value);

/// <summary>What a change has replaced, so that a crash can undo it.</summary>
/// <param name="Value">The previous value of the change's key; null if there was none.</param>
/// <param name="Range">The rows that a range deletion has removed; null for any other change.</param>
internal readonly record struct ReplacedRows(byte[]? Value, List<DiskRow>? Range);

/// <summary>The rows of one column family of a <see cref="MemoryDisk"/>, sorted by key.</summary>
/// <remarks>
/// The rows are in small pages, so that an insertion moves few of them. A copy shares the pages with its original, and
/// each duplicates a page before changing it.
/// </remarks>
internal sealed class SortedRows
{
    private const int MaxPageRows = 64;

    private List<Page> _pages = []; // None is empty.
    private object? _owner; // Marks the pages that are not shared. Null while the list of pages is shared too.
    private int[]? _pageStarts; // The position of each page's first row; null if outdated.

    public int Count { get; private set; }

    private int[] PageStarts => _pageStarts ??= ComputePageStarts();

    public DiskRow this[int position]
    {
        get
        {
            var page = PageStarts.AsSpan().BinarySearch(position);
            if (page < 0)
            {
                page = ~page - 1;
            }

            return _pages[page].Rows[position - PageStarts[page]];
        }
    }

    /// <summary>Returns the position of the first row whose key is not less than the given key.</summary>
    public int LowerBound(ReadOnlySpan<byte> key)
    {
        var (page, row, _) = Search(key);
        return page == 0 ? row : PageStarts[page] + row;
    }

    /// <summary>Returns the value of a key, or null if the key does not exist.</summary>
    public byte[]? Get(ReadOnlySpan<byte> key) =>
        Search(key) is (var page, var row, true) ? _pages[page].Rows[row].Value : null;

    /// <summary>Creates a copy that later changes do not affect, in constant time.</summary>
    public SortedRows Copy()
    {
        _owner = null;
        return new SortedRows { _pages = _pages, _pageStarts = PageStarts, Count = Count };
    }

    /// <summary>
    /// Irreversibly deletes the rows before a key, as deleting SST files does. Sometimes the first row survives, as if
    /// its file were in use.
    /// </summary>
    public void DeleteBefore(ReadOnlySpan<byte> end)
    {
        var start = Count % 2; // The first row survives if the row count is odd.
        if (start < Count)
        {
            RemoveRange(this[start].Key, end);
        }
    }

    /// <summary>Applies a change.</summary>
    /// <returns>What <see cref="Undo"/> needs.</returns>
    public ReplacedRows Apply(DiskChange change) => change.Kind == DiskChangeKind.DeleteRange
        ? new ReplacedRows(Value: null, RemoveRange(change.Key, change.Value))
        : new ReplacedRows(Set(change.Key, change.Kind == DiskChangeKind.Put ? change.Value : null), Range: null);

    /// <summary>Reverts the latest change that has not been reverted.</summary>
    public void Undo(DiskChange change, ReplacedRows replaced)
    {
        if (replaced.Range is { } range)
        {
            range.ForEach(row => Set(row.Key, row.Value));
        }
        else
        {
            Set(change.Key, replaced.Value);
        }
    }

    // A null value deletes the row. Returns the previous value.
    private byte[]? Set(byte[] key, byte[]? value)
    {
        var (page, row, isFound) = Search(key);
        var previous = isFound ? _pages[page].Rows[row].Value : null;
        if (isFound && value is not null)
        {
            GetWritableRows(page)[row] = new DiskRow(key, value);
        }
        else if (isFound)
        {
            Remove(page, row, count: 1);
        }
        else if (value is not null)
        {
            Insert(page, row, new DiskRow(key, value));
        }

        return previous;
    }

    private List<DiskRow> RemoveRange(ReadOnlySpan<byte> start, ReadOnlySpan<byte> end)
    {
        var removed = new List<DiskRow>();
        while (Count > 0)
        {
            var (page, row, _) = Search(start);
            var rows = CollectionsMarshal.AsSpan(_pages[page].Rows)[row..];
            var count = LowerBound(rows, end);
            if (count == 0)
            {
                break;
            }

            removed.AddRange(rows[..count]);
            Remove(page, row, count);
        }

        return removed;
    }

    private void Insert(int page, int row, DiskRow item)
    {
        var rows = GetWritableRows(page);
        rows.Insert(row, item);
        if (rows.Count == MaxPageRows)
        {
            _pages.Insert(page + 1, new Page(rows[(MaxPageRows / 2)..], _owner!));
            rows.RemoveRange(MaxPageRows / 2, MaxPageRows / 2);
        }

        Count++;
        _pageStarts = null;
    }

    private void Remove(int page, int row, int count)
    {
        var rows = GetWritableRows(page);
        rows.RemoveRange(row, count);
        if (rows.Count == 0)
        {
            _pages.RemoveAt(page);
        }

        Count -= count;
        _pageStarts = null;
    }

    // Creates the first page if there is none.
    private List<DiskRow> GetWritableRows(int page)
    {
        if (_owner is null)
        {
            _owner = new object();
            _pages = [.. _pages];
        }

        if (_pages.Count == 0)
        {
            _pages.Add(new Page([], _owner));
        }
        else if (_pages[page].Owner != _owner)
        {
            var rows = new List<DiskRow>(_pages[page].Rows.Count + 4); // With room for the next few insertions.
            rows.AddRange(_pages[page].Rows);
            _pages[page] = new Page(rows, _owner);
        }

        return _pages[page].Rows;
    }

    // Finds the first row that is not less than a key. If there is none, it returns the end of the last page.
    private (int Page, int Row, bool IsFound) Search(ReadOnlySpan<byte> key)
    {
        if (Count == 0)
        {
            return default;
        }

        var page = 0;
        var lastPage = _pages.Count - 1;
        while (page < lastPage)
        {
            var middle = (page + lastPage) / 2;
            var isLater = key.SequenceCompareTo(_pages[middle].Rows[^1].Key) > 0;
            if (isLater)
            {
                page = middle + 1;
            }
            else
            {
                lastPage = middle;
            }
        }

        var rows = CollectionsMarshal.AsSpan(_pages[page].Rows);
        var row = LowerBound(rows, key);
        return (page, row, row < rows.Length && key.SequenceEqual(rows[row].Key));
    }

    private static int LowerBound(ReadOnlySpan<DiskRow> rows, ReadOnlySpan<byte> key)
    {
        var position = rows.BinarySearch(new SoughtKey(key));
        return position < 0 ? ~position : position;
    }

    private int[] ComputePageStarts()
    {
        var starts = new int[_pages.Count];
        for (var page = 1; page < starts.Length; page++)
        {
            starts[page] = starts[page - 1] + _pages[page - 1].Rows.Count;
        }

        return starts;
    }

    private readonly record struct Page(List<DiskRow> Rows, object Owner);

    private readonly ref struct SoughtKey(ReadOnlySpan<byte> key) : IComparable<DiskRow>
    {
        private readonly ReadOnlySpan<byte> _key = key;

        public int CompareTo(DiskRow other) => _key.SequenceCompareTo(other.Key);
    }
}
