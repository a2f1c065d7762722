namespace KvStore.Storage;

/// <summary>
/// Identifies a part of the state machine that is read in order, and is therefore cached as a <see cref="RowTree"/>:
/// the elements of one collection, all keys, or the expiry index.
/// </summary>
internal readonly struct TreeId(byte[] prefix)
{
    /// <summary>All top-level keys. The value of each is its encoded <see cref="KeySummary"/>.</summary>
    public static readonly TreeId Keys = new([0xFF]);

    /// <summary>The expiry index; see <see cref="ExpiryIndexRow"/>.</summary>
    public static readonly TreeId ExpiryIndex = new([ExpiryIndexRow.Marker]);

    /// <summary>The tree's key in the cache and, except for <see cref="Keys"/>, its rows' prefix on disk.</summary>
    public byte[] Prefix { get; } = prefix;

    /// <summary>The hash of the prefix, under which <see cref="KeyChangeTracker"/> tracks a collection.</summary>
    public int Hash { get; } = KeyComparer.HashKey(prefix);

    public bool IsCollection => Prefix[0] == ElementRow.Marker;

    public bool IsKeys => Prefix == Keys.Prefix;

    public bool IsReserved => ElementRow.IsReservedKey(Prefix);

    public bool IsIndex => ElementRow.IsIndexKey(Prefix);

    public bool HoldsClientData => IsCollection && ElementRow.IsCollectionId(CollectionId);

    public ReadOnlySpan<byte> CollectionId => Prefix.AsSpan(1);

    public static TreeId OfCollection(ByteString id) => new(ElementRow.CreateKey(id.Span, default));

    /// <summary>Translates a range of the tree's keys into bounds on disk.</summary>
    public (byte[] Start, byte[] End) ToStoredRange(in KeyRange range)
    {
        if (IsKeys)
        {
            byte[] elements = [ElementRow.Marker];
            var end = KeyRange.EndsBefore(range.End, elements) ? range.End! : elements;
            return (StateRow.GetSeekKey(range.Start).ToArray(), end);
        }

        return (
            [.. Prefix, .. range.Start.Span],
            range.End is null ? KeyRange.WithPrefix(Prefix).End! : [.. Prefix, .. range.End]);
    }

    /// <summary>Translates a key on disk into the tree's key.</summary>
    public ReadOnlySpan<byte> FromStoredKey(ReadOnlySpan<byte> key) => IsKeys ? key : key[Prefix.Length..];

    /// <summary>Copies a row on disk into the form in which the tree holds it.</summary>
    public Row FromStored(ReadOnlySpan<byte> key, ReadOnlySpan<byte> stored)
    {
        var name = FromStoredKey(key);
        if (!IsCollection)
        {
            return new Row(name.ToArray(), IsKeys ? KeySummary.OfStored(stored).Encode().Memory : default);
        }

        byte[] bytes = [.. name, .. stored[StateRow.HeaderBytes..]];
        return new Row(bytes.AsMemory(0, name.Length), bytes.AsMemory(name.Length), StateRow.DecodeExpiry(stored));
    }

    /// <summary>Appends the writes that a log entry makes to the tree.</summary>
    /// <returns>
    /// True if the entry deletes all earlier rows. Their writes have then been removed from the list.
    /// </returns>
    public bool CollectWrites(Entry entry, List<Row> writes)
    {
        var isCleared = IsCollection ? IsDroppedBy(entry) : entry.DeletesAll;
        if (isCleared)
        {
            writes.Clear();
        }

        if (!IsCollection)
        {
            CollectKeyspaceWrites(entry, writes);
        }
        else if (!isCleared && entry.Block is { } block)
        {
            for (var i = block.LowerBound(Prefix); i < block.Count && block.GetKey(i).StartsWith(Prefix); i++)
            {
                var row = block[i];
                var name = ElementRow.GetElement(row.Key);
                writes.Add(row.IsDeleted ? Row.Deletion(name) : new Row(name, row.Value, row.ExpiresAtMs));
            }
        }

        return isCleared;
    }

    private bool IsDroppedBy(Entry entry) => entry.DroppedCollectionIds.Count > 0
        && entry.DroppedCollectionIds.Contains(UnsafeByteOperations.UnsafeWrap(Prefix.AsMemory(1)));

    private void CollectKeyspaceWrites(Entry entry, List<Row> writes)
    {
        var replaced = entry.Replaced.Span;
        for (var i = 0; i < entry.KeyCount; i++)
        {
            var row = entry.GetRow(i);
            var before = KeySummary.Decode(replaced);
            var after = KeySummary.Of(row);
            replaced = replaced[before.EncodedBytes..];
            if (IsKeys && before != after)
            {
                writes.Add(after.Exists ? new Row(row.Key, after.Encode().Memory) : Row.Deletion(row.Key));
            }
            else if (!IsKeys && before.NextExpiryMs != after.NextExpiryMs)
            {
                if (before.NextExpiryMs > 0)
                {
                    writes.Add(Row.Deletion(ExpiryIndexRow.CreateName(before.NextExpiryMs, row.Key.Span)));
                }

                if (after.NextExpiryMs > 0)
                {
                    writes.Add(new Row(ExpiryIndexRow.CreateName(after.NextExpiryMs, row.Key.Span), default));
                }
            }
        }
    }
}
