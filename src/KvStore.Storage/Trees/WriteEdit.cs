namespace KvStore.Storage;

/// <summary>Implements <see cref="RowTree.Write"/>.</summary>
/// <param name="writes">The writes, with distinct keys in ascending order.</param>
internal sealed class WriteEdit(List<Row> writes, long version) : TreeEdit
{
    private int _next;

    protected override bool TryGetNextKey(out ReadOnlySpan<byte> key)
    {
        key = _next < writes.Count ? writes[_next].Key.Span : default;
        return _next < writes.Count;
    }

    protected override bool EditLeaf(in RowTree tree, RowLeaf leaf, byte[]? end)
    {
        var copied = 0;
        for (; TryGetNextKey(out var key) && KeyRange.IsBefore(key, end); _next++)
        {
            var found = leaf.Search(key);
            var position = found < 0 ? ~found : found;
            Builder.Add(leaf, copied, position);
            copied = found < 0 ? position : position + 1;

            // An incomplete leaf keeps deletions, because they hide rows on disk.
            if (!writes[_next].IsDeleted || !leaf.IsComplete)
            {
                Builder.Add(writes[_next]);
            }
        }

        Builder.Add(leaf, copied, leaf.Count);
        Builder.Build(Output, tree.Start, leaf.Residency, version, leaf.IsReferenced);
        return true;
    }
}
