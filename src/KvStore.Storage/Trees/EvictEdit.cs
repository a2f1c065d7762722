namespace KvStore.Storage;

/// <summary>
/// Advances a CLOCK hand over the leaves of a tree: clears the reference bit of those that were used since the last
/// sweep, and evicts the others.
/// </summary>
/// <param name="from">The key at which the hand stands.</param>
/// <param name="wantedBytes">The sweep stops once it has freed this much.</param>
/// <param name="diskVersion">The log index up to which writes are on disk. Leaves with later writes stay.</param>
internal sealed class EvictEdit(byte[] from, long wantedBytes, long diskVersion) : TreeEdit
{
    private long _freedBytes;

    /// <summary>The key at which the hand has stopped, or null if it has passed the last leaf.</summary>
    public byte[]? Position { get; private set; } = from;

    public int EvictedLeaves { get; private set; }

    /// <summary>Whether the sweep met any leaf with rows in memory.</summary>
    public bool HasFoundRows { get; private set; }

    protected override bool TryGetNextKey(out ReadOnlySpan<byte> key)
    {
        key = Position;
        return Position is not null && _freedBytes < wantedBytes;
    }

    protected override bool EditLeaf(in RowTree tree, RowLeaf leaf, byte[]? end)
    {
        Position = end;
        if (leaf.Count == 0)
        {
            return false;
        }

        HasFoundRows = true;
        if (leaf.IsReferenced || leaf.Version > diskVersion)
        {
            leaf.IsReferenced = false;
            return false;
        }

        var stub = leaf.Residency == Residency.NotLoaded ? RowLeaf.NotLoaded : RowLeaf.Evicted;
        Output.Add(RowTree.FromLeaf(tree.Start, stub, tree.Count));
        _freedBytes += tree.Bytes - Output[^1].Bytes;
        EvictedLeaves++;
        return true;
    }
}
