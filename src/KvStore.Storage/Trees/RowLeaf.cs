namespace KvStore.Storage;

/// <summary>How much of its key range a <see cref="RowLeaf"/> holds.</summary>
internal enum Residency : byte
{
    /// <summary>The leaf holds every row of its range, and no deletions.</summary>
    Complete,

    /// <summary>The leaf holds only writes, which override the rows on disk. The range may be of any size.</summary>
    NotLoaded,

    /// <summary>Like <see cref="NotLoaded"/>, but the range was once one leaf, so it is worth loading whole.</summary>
    Evicted,
}

/// <summary>
/// An immutable run of rows in key order. The rows are packed into one array, so a scan reads memory sequentially and
/// the garbage collector sees three objects for dozens of rows.
/// </summary>
/// <param name="data">For each row: its key, its value, and its expiry (8 bytes) if it has one.</param>
/// <param name="offsets">
/// For each row: where its key starts, and where its value starts, combined with the flags. Then the length of
/// <paramref name="data"/>.
/// </param>
/// <param name="version">The log index of the latest write to the leaf, or 0 if all its rows came from disk.</param>
internal sealed class RowLeaf(byte[] data, int[] offsets, Residency residency, long version)
{
    /// <summary>The size, including offsets, above which a leaf with more than one row is split.</summary>
    public const int MaxBytes = 2048;

    public const int OffsetBytesPerRow = 2 * sizeof(int);
    public const int DeletedFlag = 1 << 30;
    public const int HasExpiryFlag = 1 << 29;
    public const int OffsetMask = HasExpiryFlag - 1;

    public static readonly RowLeaf NotLoaded = new([], [0], Residency.NotLoaded, version: 0);
    public static readonly RowLeaf Evicted = new([], [0], Residency.Evicted, version: 0);

    public byte[] Data => data;

    public int[] Offsets => offsets;

    public Residency Residency => residency;

    public bool IsComplete => residency == Residency.Complete;

    public long Version => version;

    /// <summary>The number of rows in memory, including deletions.</summary>
    public int Count => offsets.Length / 2;

    public int Bytes => data.Length + (Count * OffsetBytesPerRow);

    /// <summary>The reference bit of the CLOCK algorithm: whether the leaf was used since the last sweep.</summary>
    public bool IsReferenced { get; set; }

    public Row this[int position]
    {
        get
        {
            var keyStart = offsets[2 * position];
            var valueStartAndFlags = offsets[(2 * position) + 1];
            var valueStart = valueStartAndFlags & OffsetMask;
            var end = offsets[(2 * position) + 2];
            var key = new ReadOnlyMemory<byte>(data, keyStart, valueStart - keyStart);
            if ((valueStartAndFlags & DeletedFlag) != 0)
            {
                return Row.Deletion(key);
            }

            var expiresAtMs = 0L;
            if ((valueStartAndFlags & HasExpiryFlag) != 0)
            {
                end -= sizeof(long);
                expiresAtMs = BinaryPrimitives.ReadInt64LittleEndian(data.AsSpan(end));
            }

            return new Row(key, new ReadOnlyMemory<byte>(data, valueStart, end - valueStart), expiresAtMs);
        }
    }

    public ReadOnlySpan<byte> GetKey(int position)
    {
        var start = offsets[2 * position];
        return data.AsSpan(start, (offsets[(2 * position) + 1] & OffsetMask) - start);
    }

    /// <summary>Returns the position of a key, or the bitwise complement of where it would be inserted.</summary>
    public int Search(ReadOnlySpan<byte> key)
    {
        var low = 0;
        var high = Count - 1;
        while (low <= high)
        {
            var middle = (low + high) >>> 1;
            var order = GetKey(middle).SequenceCompareTo(key);
            if (order == 0)
            {
                return middle;
            }

            if (order < 0)
            {
                low = middle + 1;
            }
            else
            {
                high = middle - 1;
            }
        }

        return ~low;
    }

    /// <summary>Returns the number of rows whose keys are less than the given one.</summary>
    public int CountBefore(ReadOnlySpan<byte> key)
    {
        var position = Search(key);
        return position < 0 ? ~position : position;
    }

    /// <summary>Returns the number of rows below an exclusive upper bound, where null means no bound.</summary>
    public int CountBelow(byte[]? end) => end is null ? Count : CountBefore(end);
}
