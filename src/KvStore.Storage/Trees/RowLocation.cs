namespace KvStore.Storage;

/// <summary>Where a row is. It is less than half the size of a <see cref="Row"/>, and so cheaper to sort.</summary>
internal readonly record struct RowLocation(RowLeaf Leaf, int Position)
{
    public Row Row => Leaf[Position];

    /// <summary>The row's value, followed by its expiry if it has one.</summary>
    public ReadOnlySpan<byte> ValueAndExpiry =>
        Leaf.Data.AsSpan((Leaf.Offsets[(2 * Position) + 1] & RowLeaf.OffsetMask)..Leaf.Offsets[(2 * Position) + 2]);
}
