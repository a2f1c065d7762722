namespace KvStore.Storage;

/// <summary>The <see cref="KeyCounts"/> of every space that has keys. Immutable; the default value has none.</summary>
internal readonly struct SpaceCounts
{
    private readonly (int Space, KeyCounts Counts)[]? _items;

    private SpaceCounts((int Space, KeyCounts Counts)[] items) => _items = items;

    /// <summary>The spaces that have keys, expired or not.</summary>
    public IEnumerable<int> Spaces => (_items ?? []).Select(item => item.Space);

    /// <summary>The counts of one space.</summary>
    public KeyCounts this[int space] => IndexOf(space) is >= 0 and var position ? _items![position].Counts : default;

    /// <summary>Decodes the output of <see cref="Encode"/>.</summary>
    public static SpaceCounts Decode(ReadOnlySpan<byte> bytes)
    {
        var counts = default(SpaceCounts).With(space: 0, KeyCounts.Decode(bytes));
        for (bytes = bytes[KeyCounts.EncodedBytes..]; !bytes.IsEmpty; bytes = bytes[KeyCounts.EncodedBytes..])
        {
            var space = BinaryPrimitives.ReadInt32BigEndian(bytes);
            bytes = bytes[sizeof(int)..];
            counts = counts.With(space, KeyCounts.Decode(bytes));
        }

        return counts;
    }

    /// <summary>Returns the totals after one key has changed.</summary>
    public SpaceCounts Replace(ReadOnlySpan<byte> storedKey, in KeySummary before, in KeySummary after)
    {
        var space = StoredKey.GetSpace(storedKey);
        return With(space, this[space].Replace(before, after));
    }

    /// <summary>
    /// Returns the counts of space 0, which is all that format 2 has, then the number and counts of each other space.
    /// </summary>
    public byte[] Encode()
    {
        if (_items is [] or [(0, _)])
        {
            return this[0].Encode();
        }

        var bytes = new ArrayBufferWriter<byte>();
        bytes.Write(this[0].Encode());
        foreach (var space in Spaces.Where(space => space != 0))
        {
            BinaryPrimitives.WriteInt32BigEndian(bytes.GetSpan(sizeof(int)), space);
            bytes.Advance(sizeof(int));
            bytes.Write(this[space].Encode());
        }

        return bytes.WrittenSpan.ToArray();
    }

    /// <summary>Returns a copy in which one space has other counts.</summary>
    public SpaceCounts With(int space, in KeyCounts counts)
    {
        var items = _items.AsSpan();
        var position = IndexOf(space);
        if (position < 0)
        {
            return counts == default ? this : new SpaceCounts([.. items, (space, counts)]);
        }

        if (counts == default)
        {
            return new SpaceCounts([.. items[..position], .. items[(position + 1)..]]);
        }

        var copy = items.ToArray();
        copy[position].Counts = counts;
        return new SpaceCounts(copy);
    }

    private int IndexOf(int space)
    {
        for (var i = 0; i < _items?.Length; i++)
        {
            if (_items[i].Space == space)
            {
                return i;
            }
        }

        return -1;
    }
}
