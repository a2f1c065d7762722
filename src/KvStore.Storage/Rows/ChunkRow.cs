namespace KvStore.Storage;

/// <summary>The layout of the element rows of a chunked string.</summary>
/// <remarks>
/// The bytes are in two kinds of rows. Extents are large, hold the value with which the string was created, and never
/// change. Pages are small, hold later changes, and override the extents. Whatever neither covers reads as zeros.
/// A row's name is its kind followed by its big-endian number, so extents sort before pages.
/// </remarks>
internal static class ChunkRow
{
    /// <summary>The size of an extent, which keeps it off the large object heap.</summary>
    public const int ExtentBytes = 64 << 10;

    /// <summary>The size of a page, and so the least that a change adds to the log.</summary>
    public const int PageBytes = 256;

    public const byte ExtentKind = 0;
    public const byte PageKind = 1;

    private const int NameBytes = 1 + sizeof(int);

    private static readonly byte[] Zeros = new byte[PageBytes];

    /// <summary>Assembles a whole value outside a transaction.</summary>
    /// <param name="elements">All element rows of the string, in key order.</param>
    public static byte[] Assemble(CollectionMetadata metadata, IEnumerable<StateRow> elements)
    {
        var value = new byte[metadata.StringBytes];
        foreach (var element in elements)
        {
            CopyRow(ElementRow.GetElement(element.Key).Span, element.Value.Span, offset: 0, value);
        }

        return value;
    }

    /// <summary>Copies the bytes that two ranges of one string have in common.</summary>
    public static void CopyOverlap(int sourceOffset, ReadOnlySpan<byte> source, int offset, Span<byte> destination)
    {
        var start = Math.Max(sourceOffset, offset);
        var count = Math.Min(sourceOffset + source.Length, offset + destination.Length) - start;
        if (count > 0)
        {
            source.Slice(start - sourceOffset, count).CopyTo(destination[(start - offset)..]);
        }
    }

    /// <summary>Copies what a row holds of the range that starts at an offset of the string.</summary>
    public static void CopyRow(ReadOnlySpan<byte> name, ReadOnlySpan<byte> value, int offset, Span<byte> destination)
    {
        var number = BinaryPrimitives.ReadInt32BigEndian(name[1..]);
        if (name[0] == ExtentKind)
        {
            CopyOverlap(number * ExtentBytes, value, offset, destination);
            return;
        }

        // A page is stored without its trailing zeros.
        var start = number * PageBytes;
        CopyOverlap(start, value, offset, destination);
        CopyOverlap(start + value.Length, Zeros.AsSpan(value.Length), offset, destination);
    }

    public static byte[] CreateName(byte kind, int number)
    {
        var name = new byte[NameBytes];
        name[0] = kind;
        BinaryPrimitives.WriteInt32BigEndian(name.AsSpan(1), number);
        return name;
    }
}
