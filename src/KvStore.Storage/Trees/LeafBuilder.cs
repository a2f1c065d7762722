namespace KvStore.Storage;

/// <summary>Collects rows in key order and splits them into leaves. An instance is reused by one thread.</summary>
internal sealed class LeafBuilder
{
    private const int InitialBytes = 4 * RowLeaf.MaxBytes;
    private const int MaxRetainedBytes = 256 << 10;

    private readonly List<int> _offsets = []; // As in a leaf, but without the final length.
    private ArrayBufferWriter<byte> _data = new(InitialBytes);

    private int Count => _offsets.Count / 2;

    public void Add(in Row row)
    {
        var key = row.Key.Span;
        var value = row.Value.Span;
        var destination = _data.GetSpan(key.Length + value.Length + sizeof(long));
        key.CopyTo(destination);
        value.CopyTo(destination[key.Length..]);
        var length = key.Length + value.Length;
        var flags = 0;
        if (row.IsDeleted)
        {
            flags = RowLeaf.DeletedFlag;
        }
        else if (row.ExpiresAtMs != 0)
        {
            flags = RowLeaf.HasExpiryFlag;
            BinaryPrimitives.WriteInt64LittleEndian(destination[length..], row.ExpiresAtMs);
            length += sizeof(long);
        }

        // An offset into the whole buffer can reach the bits of the flags. So they are added, not combined with OR, and
        // are intact once CreateLeaf has subtracted the start of the leaf, even if the sum has overflowed.
        _offsets.Add(_data.WrittenCount);
        _offsets.Add(_data.WrittenCount + key.Length + flags);
        _data.Advance(length);
    }

    /// <summary>
    /// Adds the rows of a leaf at the positions in [<paramref name="first"/>, <paramref name="end"/>).
    /// </summary>
    public void Add(RowLeaf leaf, int first, int end)
    {
        var bytes = leaf.Data.AsSpan(leaf.Offsets[2 * first]..leaf.Offsets[2 * end]);
        var shift = _data.WrittenCount - leaf.Offsets[2 * first];
        foreach (var offset in leaf.Offsets.AsSpan((2 * first)..(2 * end)))
        {
            _offsets.Add(offset + shift);
        }

        _data.Write(bytes);
    }

    /// <summary>Appends at least one leaf with the collected rows to the output, and starts over.</summary>
    /// <param name="start">The lower bound of the range that the leaves cover.</param>
    public void Build(List<RowTree> output, byte[] start, Residency residency, long version, bool isReferenced)
    {
        var count = Count;
        _offsets.Add(_data.WrittenCount);
        var totalBytes = GetBytes(0, count);
        var minLeafCount = (totalBytes / (RowLeaf.MaxBytes + 1)) + 1;
        var targetBytes = totalBytes / minLeafCount;
        var first = 0;
        do
        {
            var end = GetBytes(first, count) <= RowLeaf.MaxBytes ? count : first + 1;
            while (end < count && GetBytes(first, end) < targetBytes && GetBytes(first, end + 1) <= RowLeaf.MaxBytes)
            {
                end++;
            }

            var leaf = CreateLeaf(first, end, residency, version);
            leaf.IsReferenced = isReferenced;
            output.Add(RowTree.FromLeaf(first == 0 ? start : leaf.GetKey(0).ToArray(), leaf));
            first = end;
        }
        while (first < count);

        _offsets.Clear();
        _data.ResetWrittenCount();
        if (_data.Capacity > MaxRetainedBytes)
        {
            _data = new(InitialBytes);
            _offsets.TrimExcess();
        }
    }

    private int GetBytes(int first, int end) =>
        _offsets[2 * end] - _offsets[2 * first] + ((end - first) * RowLeaf.OffsetBytesPerRow);

    private RowLeaf CreateLeaf(int first, int end, Residency residency, long version)
    {
        var origin = _offsets[2 * first];
        var offsets = new int[(2 * (end - first)) + 1];
        for (var i = 0; i < offsets.Length; i++)
        {
            offsets[i] = _offsets[(2 * first) + i] - origin;
        }

        return new RowLeaf(_data.WrittenSpan.Slice(origin, offsets[^1]).ToArray(), offsets, residency, version);
    }
}
