namespace KvStore.Storage;

/// <summary>
/// The <see cref="KeyCounts"/> of every namespace that has keys. Immutable; the default value has none.
/// </summary>
internal readonly struct NamespaceCounts((int Namespace, KeyCounts Counts)[] items)
{
    private const int EncodedSizeBytes = sizeof(int) + sizeof(long);

    private readonly (int Namespace, KeyCounts Counts)[]? _items = items;

    /// <summary>The namespaces that have keys, expired or not.</summary>
    public IEnumerable<int> Namespaces =>
        (_items ?? []).Where(item => item.Counts.Keys > 0).Select(item => item.Namespace);

    public KeyCounts this[int ns] => IndexOf(ns) is >= 0 and var position ? _items![position].Counts : default;

    public static NamespaceCounts Decode(ReadOnlySpan<byte> bytes)
    {
        var counts = default(NamespaceCounts).With(ns: 0, KeyCounts.Decode(bytes));
        for (bytes = bytes[KeyCounts.EncodedBytes..]; !bytes.IsEmpty; bytes = bytes[KeyCounts.EncodedBytes..])
        {
            var ns = BinaryPrimitives.ReadInt32BigEndian(bytes);
            bytes = bytes[sizeof(int)..];
            counts = counts.With(ns, KeyCounts.Decode(bytes));
        }

        return counts;
    }

    /// <summary>Returns the totals after one key has changed.</summary>
    public NamespaceCounts Replace(ReadOnlySpan<byte> storedKey, in KeySummary before, in KeySummary after) =>
        Add(StoredKey.GetNamespace(storedKey), default(KeyCounts).Replace(before, after));

    /// <summary>Returns the totals after a change to those of one namespace.</summary>
    public NamespaceCounts Add(int ns, in KeyCounts change) =>
        change == default ? this : With(ns, this[ns].Add(change));

    /// <summary>Returns the counts of namespace 0, then the number and counts of each other one.</summary>
    public byte[] Encode()
    {
        var bytes = new ArrayBufferWriter<byte>();
        bytes.Write(this[0].Encode());
        foreach (var ns in Namespaces.Where(ns => ns != 0))
        {
            BinaryPrimitives.WriteInt32BigEndian(bytes.GetSpan(sizeof(int)), ns);
            bytes.Advance(sizeof(int));
            bytes.Write(this[ns].Encode());
        }

        return bytes.WrittenSpan.ToArray();
    }

    /// <summary>Returns the number and the <see cref="KeyCounts.RowBytes"/> of each namespace.</summary>
    public byte[] EncodeSizes()
    {
        var bytes = new byte[_items.AsSpan().Length * EncodedSizeBytes];
        var rest = bytes.AsSpan();
        foreach (var (ns, counts) in _items.AsSpan())
        {
            BinaryPrimitives.WriteInt32BigEndian(rest, ns);
            BinaryPrimitives.WriteInt64BigEndian(rest[sizeof(int)..], counts.RowBytes);
            rest = rest[EncodedSizeBytes..];
        }

        return bytes;
    }

    /// <summary>Returns a copy with the sizes from <see cref="EncodeSizes"/>.</summary>
    public NamespaceCounts WithSizes(ReadOnlySpan<byte> bytes)
    {
        var counts = this;
        for (; !bytes.IsEmpty; bytes = bytes[EncodedSizeBytes..])
        {
            var ns = BinaryPrimitives.ReadInt32BigEndian(bytes);
            var rowBytes = BinaryPrimitives.ReadInt64BigEndian(bytes[sizeof(int)..]);
            counts = counts.With(ns, counts[ns] with { RowBytes = rowBytes });
        }

        return counts;
    }

    /// <summary>Returns a copy to whose sizes the difference between two others has been added.</summary>
    public NamespaceCounts CorrectSizes(NamespaceCounts wrong, NamespaceCounts right)
    {
        var counts = this;
        foreach (var ns in (wrong._items ?? []).Select(item => item.Namespace).Union(right.Namespaces))
        {
            var rowBytes = counts[ns].RowBytes + right[ns].RowBytes - wrong[ns].RowBytes;
            counts = counts.With(ns, counts[ns] with { RowBytes = rowBytes });
        }

        return counts;
    }

    /// <summary>Returns a copy in which one namespace has other counts.</summary>
    public NamespaceCounts With(int ns, in KeyCounts counts)
    {
        var items = _items.AsSpan();
        var position = IndexOf(ns);
        if (position < 0)
        {
            return counts == default ? this : new NamespaceCounts([.. items, (ns, counts)]);
        }

        if (counts == default)
        {
            return new NamespaceCounts([.. items[..position], .. items[(position + 1)..]]);
        }

        var copy = items.ToArray();
        copy[position].Counts = counts;
        return new NamespaceCounts(copy);
    }

    private int IndexOf(int ns)
    {
        for (var i = 0; i < _items?.Length; i++)
        {
            if (_items[i].Namespace == ns)
            {
                return i;
            }
        }

        return -1;
    }
}
