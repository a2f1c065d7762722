namespace KvStore.Storage;

/// <summary>Implements <see cref="RowTree.Fill"/>.</summary>
internal sealed class FillEdit(KeyRange range, List<Row> diskRows) : TreeEdit
{
    private ReadOnlyMemory<byte> _position = range.Start;
    private bool _isDone;
    private int _nextDiskRow;

    protected override bool TryGetNextKey(out ReadOnlySpan<byte> key)
    {
        key = _position.Span;
        return !_isDone;
    }

    protected override bool EditLeaf(in RowTree tree, RowLeaf leaf, byte[]? end)
    {
        var from = _position;
        var hasUnloadedHead = tree.Start.AsSpan().SequenceCompareTo(from.Span) < 0;
        var hasUnloadedTail = KeyRange.EndsBefore(range.End, end);
        var loadedEnd = hasUnloadedTail ? range.End : end;
        _isDone = !KeyRange.EndsBefore(end, range.End);
        _position = end;

        var firstDiskRow = _nextDiskRow;
        while (_nextDiskRow < diskRows.Count && KeyRange.IsBefore(diskRows[_nextDiskRow].Key.Span, loadedEnd))
        {
            _nextDiskRow++;
        }

        // Loading a part of a counted leaf would lose the count of the other parts.
        var wouldLoseCount = tree.Count != RowTree.UnknownCount && (hasUnloadedHead || hasUnloadedTail);
        if (leaf.IsComplete || wouldLoseCount)
        {
            return false;
        }

        var firstWrite = leaf.CountBefore(from.Span);
        var endWrite = leaf.CountBelow(loadedEnd);
        if (hasUnloadedHead)
        {
            AddUnloaded(tree.Start, leaf, 0, firstWrite);
        }

        Merge(leaf, firstWrite, endWrite, firstDiskRow);
        var start = hasUnloadedHead ? from.ToArray() : tree.Start;
        var version = endWrite > firstWrite ? leaf.Version : 0; // Rows from the disk alone can be evicted at once.
        Builder.Build(Output, start, Residency.Complete, version, isReferenced: false);
        if (hasUnloadedTail)
        {
            AddUnloaded(loadedEnd!, leaf, endWrite, leaf.Count);
        }

        return true;
    }

    private void AddUnloaded(byte[] start, RowLeaf leaf, int first, int end)
    {
        if (first == end)
        {
            Output.Add(RowTree.FromLeaf(start, RowLeaf.NotLoaded));
            return;
        }

        Builder.Add(leaf, first, end);
        Builder.Build(Output, start, Residency.NotLoaded, leaf.Version, leaf.IsReferenced);
    }

    // Adds the disk rows up to _nextDiskRow to the builder, overridden by a range of the leaf's writes.
    private void Merge(RowLeaf leaf, int write, int endWrite, int diskRow)
    {
        while (write < endWrite || diskRow < _nextDiskRow)
        {
            var order = write >= endWrite ? -1
                : diskRow == _nextDiskRow ? 1
                : diskRows[diskRow].Key.Span.SequenceCompareTo(leaf.GetKey(write));
            var row = order < 0 ? diskRows[diskRow] : leaf[write];
            diskRow += order <= 0 ? 1 : 0;
            write += order >= 0 ? 1 : 0;
            if (order < 0 || !row.IsDeleted)
            {
                Builder.Add(row);
            }
        }
    }
}
