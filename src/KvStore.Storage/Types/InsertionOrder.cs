namespace KvStore.Storage;

/// <summary>
/// The sequence numbers by which small hashes and sets remember the order in which their elements were added.
/// </summary>
/// <remarks>
/// Redis keeps a small collection in a listpack, and applications have come to rely on its order. Rows are sorted by
/// name here, so each row carries a number as a varint in its value, and a command that reads a whole small collection
/// sorts by it. A write therefore touches no additional row.
/// </remarks>
internal static class InsertionOrder
{
    /// <summary>Redis's default <c>hash-max-listpack-entries</c>.</summary>
    public const int MaxHashFields = 512;

    /// <summary>Redis's default <c>set-max-listpack-entries</c> and <c>zset-max-listpack-entries</c>.</summary>
    public const int MaxSetMembers = 128;

    /// <summary>Redis's default <c>set-max-intset-entries</c>.</summary>
    public const int MaxIntegerSetMembers = 512;

    /// <summary>Redis's default <c>hash-max-listpack-value</c>, and the same setting of sets and sorted sets.</summary>
    public const int MaxListpackValueBytes = 64;

    /// <summary>Orders the rows of a small collection by their sequence numbers.</summary>
    /// <param name="offset">Where the sequence number starts in a row's value.</param>
    /// <param name="withValues">Whether the values count toward the read limit.</param>
    /// <returns>The rows, among gaps that have no leaf; or null if a row has no sequence number.</returns>
    public static RowLocation[]? Sort(RowCursor rows, StoredCollection collection, int offset, bool withValues)
    {
        var metadata = collection.Metadata;

        // Unless most of the numbers have fallen out of use, they serve as positions, and nothing needs comparing.
        var isDense = metadata.LastSequence <= 4 * metadata.Count;
        var sorted = new RowLocation[isDense ? metadata.LastSequence : metadata.Count];
        Span<long> sequences = stackalloc long[isDense ? 0 : sorted.Length];
        for (var i = 0; rows.MoveNext(); i++)
        {
            var location = rows.Location;
            if (!withValues)
            {
                collection.IgnoreValue(location.Row);
            }

            var sequence = Decode(location.ValueAndExpiry[offset..], out _);
            if (sequence == 0)
            {
                return null;
            }

            sorted[isDense ? sequence - 1 : i] = location;
            if (!isDense)
            {
                sequences[i] = sequence;
            }
        }

        sequences.Sort(sorted.AsSpan(0, sequences.Length));
        return sorted;
    }

    /// <summary>Returns a sequence number as a varint, with other bytes before and after it.</summary>
    public static byte[] Encode(ReadOnlySpan<byte> before, long sequence, ReadOnlySpan<byte> after)
    {
        Span<byte> varint = stackalloc byte[10];
        var length = 0;
        for (; sequence >= 0x80; sequence >>= 7)
        {
            varint[length++] = (byte)(sequence | 0x80);
        }

        varint[length++] = (byte)sequence;
        return [.. before, .. varint[..length], .. after];
    }

    /// <summary>Reads the sequence number at the start of some bytes. Returns 0 if they are empty.</summary>
    /// <param name="length">The number of bytes that it occupies.</param>
    public static long Decode(ReadOnlySpan<byte> bytes, out int length)
    {
        length = 0;
        return Varint.Read(bytes, ref length);
    }
}
