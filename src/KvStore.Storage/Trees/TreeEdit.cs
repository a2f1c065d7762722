using System.Runtime.InteropServices;

namespace KvStore.Storage;

/// <summary>
/// One pass over a <see cref="RowTree"/> in key order that replaces leaves. Subclasses choose the leaves and build
/// their replacements; this class copies the branches above them, once each however many of their leaves change.
/// </summary>
internal abstract class TreeEdit
{
    private const int MaxChildren = 16;
    private const int MaxMergedBytes = RowLeaf.MaxBytes / 2;

    [ThreadStatic]
    private static (LeafBuilder Builder, List<RowTree> Output)? _threadBuffers;

    protected TreeEdit()
    {
        // The buffers are taken rather than shared, so that an edit that fails leaves nothing behind in them.
        (Builder, Output) = _threadBuffers ?? (new LeafBuilder(), []);
        _threadBuffers = null;
    }

    protected LeafBuilder Builder { get; }

    /// <summary>The subtrees that replace those visited so far, in key order.</summary>
    protected List<RowTree> Output { get; }

    /// <summary>Runs the edit, which can be done only once, and returns the new tree.</summary>
    public RowTree Run(in RowTree tree)
    {
        Visit(tree, end: null);
        while (Output.Count > 1)
        {
            GroupIntoBranches(0);
        }

        var result = Output[0];
        Output.Clear();
        _threadBuffers = (Builder, Output);
        return result;
    }

    /// <summary>Returns a key of the next leaf to edit, or false if the edit is done.</summary>
    protected abstract bool TryGetNextKey(out ReadOnlySpan<byte> key);

    /// <summary>Adds a leaf's replacements to <see cref="Output"/>, and moves the next key beyond the leaf.</summary>
    /// <param name="end">The upper bound of the leaf's range, or null for the last leaf.</param>
    /// <returns>False if the leaf stays as it is, in which case nothing was added.</returns>
    protected abstract bool EditLeaf(in RowTree tree, RowLeaf leaf, byte[]? end);

    private bool Visit(in RowTree tree, byte[]? end)
    {
        var mark = Output.Count;
        var isChanged = tree.Leaf is { } leaf ? EditLeaf(tree, leaf, end) : VisitChildren(tree.Children, end);
        if (!isChanged)
        {
            CollectionsMarshal.SetCount(Output, mark);
            Output.Add(tree);
        }

        return isChanged;
    }

    private bool VisitChildren(ReadOnlySpan<RowTree> children, byte[]? end)
    {
        var mark = Output.Count;
        var isChanged = false;
        var next = 0;
        while (TryGetNextKey(out var key) && KeyRange.IsBefore(key, end))
        {
            var position = RowTree.FindChild(children, key);
            Output.AddRange(children[next..position]);
            next = position + 1;
            isChanged |= Visit(children[position], next < children.Length ? children[next].Start : end);
        }

        if (isChanged)
        {
            Output.AddRange(children[next..]);
            MergeSmallLeaves(mark);
            GroupIntoBranches(mark);
        }

        return isChanged;
    }

    private void MergeSmallLeaves(int mark)
    {
        for (var i = Output.Count - 1; i > mark; i--)
        {
            var pair = CollectionsMarshal.AsSpan(Output).Slice(i - 1, 2);
            var isSmall = pair[0].Bytes + pair[1].Bytes <= MaxMergedBytes || pair[0].Count == 0 || pair[1].Count == 0;
            if (!isSmall || pair[0].Leaf is not { } left || pair[1].Leaf is not { } right)
            {
                continue;
            }

            if (left.IsComplete && right.IsComplete)
            {
                Builder.Add(left, 0, left.Count);
                Builder.Add(right, 0, right.Count);
                var version = Math.Max(left.Version, right.Version);
                Builder.Build(
                    Output, pair[0].Start, Residency.Complete, version, left.IsReferenced || right.IsReferenced);

                // The rows fit into one leaf, which Build has appended.
                Output[i - 1] = Output[^1];
                Output.RemoveAt(Output.Count - 1);
                Output.RemoveAt(i);
            }
            else if (left == RowLeaf.NotLoaded && right == RowLeaf.NotLoaded)
            {
                Output.RemoveAt(i);
            }
        }
    }

    // Replaces the subtrees from a position on with as few branches as can hold them.
    private void GroupIntoBranches(int mark)
    {
        var subtrees = CollectionsMarshal.AsSpan(Output)[mark..];
        if (subtrees.Length == 1)
        {
            return;
        }

        var branchCount = (subtrees.Length + MaxChildren - 1) / MaxChildren;
        for (var i = 0; i < branchCount; i++)
        {
            var first = (int)((long)i * subtrees.Length / branchCount);
            var end = (int)((i + 1L) * subtrees.Length / branchCount);
            subtrees[i] = RowTree.FromChildren(subtrees[first..end]);
        }

        CollectionsMarshal.SetCount(Output, mark + branchCount);
    }
}
