namespace KvStore.Storage;

/// <summary>
/// Skips rows from one end of a key range by adding up the counts of whole subtrees. This finds the row with a given
/// rank and, with no limit, counts the range. The walk pauses at a leaf that must be loaded first.
/// </summary>
/// <param name="limit">The number of rows to skip at most.</param>
internal struct RankWalk(KeyRange range, bool isReverse, long limit)
{
    private bool _needsLoad;

    /// <summary>The part of the range that has not been skipped. It is meaningless if the range ran out.</summary>
    public KeyRange Rest { get; private set; } = range;

    /// <summary>The number of rows skipped so far.</summary>
    public long Skipped { get; private set; }

    /// <summary>Whether the walk has stopped at a row, rather than at the end of the range.</summary>
    public bool HasRest { get; private set; }

    /// <summary>Continues the walk.</summary>
    /// <returns>False if the leaf at the front of <see cref="Rest"/> must be loaded before the next call.</returns>
    public bool TryRun(in RowTree tree)
    {
        _needsLoad = false;
        if (!Rest.IsEmpty)
        {
            Visit(tree, end: null, cutsStart: !Rest.Start.IsEmpty, cutsEnd: Rest.End is not null);
        }

        return !_needsLoad;
    }

    // The flags tell whether a bound of the range lies within the subtree. Returns false to stop the walk.
    private bool Visit(in RowTree tree, byte[]? end, bool cutsStart, bool cutsEnd)
    {
        if (!cutsStart && !cutsEnd && tree.Count != RowTree.UnknownCount && tree.Count <= limit - Skipped)
        {
            Skipped += tree.Count;
            return true;
        }

        if (tree.Leaf is { } leaf)
        {
            return leaf.IsComplete ? VisitLeaf(leaf, cutsStart, cutsEnd) : Pause(tree.Start, end, cutsStart, cutsEnd);
        }

        var children = tree.Children;
        var first = cutsStart ? RowTree.FindChild(children, Rest.Start.Span) : 0;
        var last = cutsEnd ? RowTree.FindChild(children, Rest.End, isBefore: true) : children.Length - 1;
        for (var step = 0; step <= last - first; step++)
        {
            var i = isReverse ? last - step : first + step;
            var childEnd = i + 1 < children.Length ? children[i + 1].Start : end;
            if (!Visit(children[i], childEnd, cutsStart && i == first, cutsEnd && i == last))
            {
                return false;
            }
        }

        return true;
    }

    private bool VisitLeaf(RowLeaf leaf, bool cutsStart, bool cutsEnd)
    {
        leaf.IsReferenced = true;
        var first = cutsStart ? leaf.CountBefore(Rest.Start.Span) : 0;
        var end = cutsEnd ? leaf.CountBelow(Rest.End) : leaf.Count;
        if (end - first <= limit - Skipped)
        {
            Skipped += end - first;
            return true;
        }

        var remaining = (int)(limit - Skipped);
        Rest = isReverse
            ? Rest with { End = KeyRange.Successor(leaf.GetKey(end - remaining - 1)) }
            : Rest with { Start = leaf[first + remaining].Key };
        Skipped = limit;
        HasRest = true;
        return false;
    }

    private bool Pause(byte[] start, byte[]? end, bool cutsStart, bool cutsEnd)
    {
        if (isReverse && !cutsEnd)
        {
            Rest = Rest with { End = end };
        }
        else if (!isReverse && !cutsStart)
        {
            Rest = Rest with { Start = start };
        }

        _needsLoad = true;
        return false;
    }
}
