namespace KvStore.Storage;

/// <summary>Which rows to read from disk so that a reader of a <see cref="RowTree"/> can go on.</summary>
/// <param name="Range">The range to read from one end, until both minimums are reached.</param>
/// <param name="IsReverse">Whether to read from the upper end.</param>
internal readonly record struct LoadRequest(KeyRange Range, bool IsReverse, long MinRows, int MinBytes)
{
    /// <summary>Plans the load of the incomplete leaf at which a scan starts.</summary>
    public static LoadRequest Create(in RowTree tree, in KeyRange scan, bool isReverse, int minBytes)
    {
        var leaf = tree.FindLeaf(scan, isReverse, out var leafEnd);
        if (leaf.Leaf!.Residency == Residency.NotLoaded && isReverse)
        {
            return new LoadRequest(new KeyRange(leaf.Start, scan.End), IsReverse: true, MinRows: 1, minBytes);
        }

        // The neighbors of an evicted leaf are often evicted too, so a scan reads on into them.
        var start = leaf.Leaf.Residency == Residency.NotLoaded ? scan.Start : leaf.Start;
        var end = !isReverse && KeyRange.EndsBefore(leafEnd, scan.End) ? scan.End : leafEnd;
        return new LoadRequest(new KeyRange(start, end), IsReverse: false, Math.Max(leaf.Count, 1), minBytes);
    }

    /// <summary>Reads the rows.</summary>
    /// <returns>The rows in key order, and the part of <see cref="Range"/> that they cover completely.</returns>
    /// <exception cref="ExecutionInterruptedException">A cache-only read needs the disk.</exception>
    public (List<Row> Rows, KeyRange Range) Read(IStorageReader reader, ColumnFamily family, TreeId id, bool cacheOnly)
    {
        var request = this; // A local function in a struct cannot capture this.
        var rows = new List<Row>();
        var loaded = Range;
        var bytes = 0L;
        var (start, end) = id.ToStoredRange(Range);
        if (start.AsSpan().SequenceCompareTo(end) < 0)
        {
            reader.Scan(family, start, end, IsReverse, cacheOnly, Visit);
        }

        if (IsReverse)
        {
            rows.Reverse();
        }

        return (rows, loaded);

        bool Visit(ReadOnlySpan<byte> key, ReadOnlySpan<byte> value)
        {
            if (bytes < request.MinBytes || rows.Count < request.MinRows)
            {
                rows.Add(id.FromStored(key, value));
                bytes += key.Length + value.Length;
                return true;
            }

            var next = id.FromStoredKey(key);
            loaded = request.IsReverse
                ? loaded with { Start = KeyRange.Successor(next) }
                : loaded with { End = next.ToArray() };
            return false;
        }
    }
}
