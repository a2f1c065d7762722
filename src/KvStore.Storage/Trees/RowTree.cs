using System.Runtime.CompilerServices;

namespace KvStore.Storage;

/// <summary>
/// An immutable, counted B+tree of rows, or one of its subtrees. An update copies the path to each changed leaf, so
/// holding a tree is holding a snapshot, and any thread reads it without a lock.
/// </summary>
/// <remarks>
/// <para>
/// The tree is a cache of a key range on disk, and its leaves partition that range. A leaf either is complete or holds
/// only writes that override the disk (see <see cref="Residency"/>). Writing therefore never reads the disk. A reader
/// that meets an incomplete leaf loads rows and adds them with <see cref="Fill"/>.
/// </para>
/// <para>
/// Each subtree knows its number of rows unless it has an incomplete leaf. An evicted leaf keeps its count until it is
/// written, so finding a rank takes O(log n) steps and reads at most two leaves, also in a tree that exceeds the cache.
/// </para>
/// <para>
/// Small neighboring leaves are merged and a branch with one child is replaced by that child, but branches are not
/// rebalanced. The height is then logarithmic in the number of insertions (S. Sen and R. E. Tarjan, "Deletion without
/// rebalancing in multiway search trees", 2014).
/// </para>
/// </remarks>
/// <param name="node">A <see cref="RowLeaf"/>, or the array of the children.</param>
internal readonly struct RowTree(byte[] start, object node, long count, long bytes)
{
    /// <summary>The value of <see cref="Count"/> while some leaf has not been counted.</summary>
    public const long UnknownCount = -1;

    /// <summary>A tree of which nothing is in memory.</summary>
    public static readonly RowTree NotLoaded = FromLeaf([], RowLeaf.NotLoaded);

    // The size of a RowTree in its parent plus the header of its key, and the headers of a leaf and its arrays.
    private const int SubtreeOverheadBytes = 56;
    private const int LeafOverheadBytes = 96;

    private readonly object _node = node;

    /// <summary>The inclusive lower bound of the subtree's range, which ends where the next one starts.</summary>
    public byte[] Start { get; } = start;

    /// <summary>The number of rows in the range, in memory or not, or <see cref="UnknownCount"/>.</summary>
    public long Count { get; } = count;

    /// <summary>An estimate of the memory that the subtree occupies.</summary>
    public long Bytes { get; } = bytes;

    /// <summary>The leaf, or null if this is a branch.</summary>
    public RowLeaf? Leaf => _node as RowLeaf;

    /// <summary>The children of a branch, in key order. A leaf has none.</summary>
    public ReadOnlySpan<RowTree> Children => _node is RowLeaf ? default : Unsafe.As<RowTree[]>(_node);

    /// <summary>Returns a tree that is known to have no rows, whatever the disk holds.</summary>
    /// <param name="version">The log index at which it became empty.</param>
    public static RowTree CreateEmpty(long version) => FromLeaf([], new RowLeaf([], [0], Residency.Complete, version));

    /// <summary>Creates the subtree that consists of one leaf.</summary>
    /// <param name="countIfIncomplete">The number of rows on disk, for a leaf that was just evicted.</param>
    public static RowTree FromLeaf(byte[] start, RowLeaf leaf, long countIfIncomplete = UnknownCount) => new(
        start,
        leaf,
        leaf.IsComplete ? leaf.Count : countIfIncomplete,
        SubtreeOverheadBytes + start.Length + (leaf.Count == 0 ? 0 : LeafOverheadBytes + leaf.Bytes));

    /// <summary>Creates a branch from a copy of one or more adjacent subtrees.</summary>
    public static RowTree FromChildren(ReadOnlySpan<RowTree> children)
    {
        var count = 0L;
        var bytes = (long)SubtreeOverheadBytes;
        var isCounted = true;
        foreach (ref readonly var child in children)
        {
            count += child.Count;
            bytes += child.Bytes;
            isCounted &= child.Count != UnknownCount;
        }

        return new RowTree(children[0].Start, children.ToArray(), isCounted ? count : UnknownCount, bytes);
    }

    /// <summary>Returns the position of the child that contains a key.</summary>
    /// <param name="isBefore">Whether to find the child that contains the keys just before it instead.</param>
    public static int FindChild(ReadOnlySpan<RowTree> children, ReadOnlySpan<byte> key, bool isBefore = false)
    {
        var limit = isBefore ? 0 : 1;
        var low = 1;
        var high = children.Length;
        while (low < high)
        {
            var middle = (low + high) >>> 1;
            if (children[middle].Start.AsSpan().SequenceCompareTo(key) < limit)
            {
                low = middle + 1;
            }
            else
            {
                high = middle;
            }
        }

        return low - 1;
    }

    /// <summary>Returns whether two values are the same version of a tree.</summary>
    public bool IsSameAs(in RowTree other) => _node == other._node && Count == other.Count;

    /// <summary>Finds the leaf whose range contains a key.</summary>
    /// <param name="end">The upper bound of the leaf's range, or null for the last leaf.</param>
    public RowTree FindLeaf(ReadOnlySpan<byte> key, out byte[]? end) =>
        Descend(key, isBefore: false, isLast: false, out end);

    /// <summary>Finds the leaf at which a scan of a non-empty range starts.</summary>
    /// <param name="end">The upper bound of the leaf's range, or null for the last leaf.</param>
    public RowTree FindLeaf(in KeyRange range, bool isReverse, out byte[]? end) => isReverse
        ? Descend(range.End, isBefore: true, isLast: range.End is null, out end)
        : FindLeaf(range.Start.Span, out end);

    /// <summary>Returns the tree after writes.</summary>
    /// <param name="writes">Rows and deletions, oldest first.</param>
    /// <param name="version">The log index of the latest write. Leaves stay in memory until it is on disk.</param>
    public RowTree Write(List<Row> writes, long version) =>
        writes.Count == 0 ? this : new WriteEdit(WriteSorter.Sort(writes), version).Run(this);

    /// <summary>Returns the tree with a range loaded. The writes that the tree holds override the given rows.</summary>
    /// <param name="rows">All rows on disk in <paramref name="range"/>, in key order.</param>
    public RowTree Fill(in KeyRange range, List<Row> rows) => new FillEdit(range, rows).Run(this);

    private RowTree Descend(ReadOnlySpan<byte> key, bool isBefore, bool isLast, out byte[]? end)
    {
        end = null;
        ref readonly var tree = ref this;
        while (tree._node is not RowLeaf)
        {
            var children = tree.Children;
            var position = isLast ? children.Length - 1 : FindChild(children, key, isBefore);
            if (position + 1 < children.Length)
            {
                end = children[position + 1].Start;
            }

            tree = ref children[position];
        }

        return tree;
    }
}
