namespace KvStore.Search;

/// <summary>
/// Those rows of a document that change together: its filters, its text, or one of its vectors. The document's row in
/// <see cref="IndexTree.Documents"/> lists its groups, so an update knows what to delete without the old value, and
/// skips a group whose input is the same.
/// </summary>
/// <remarks>
/// That row has for each group its number and its size as varints, its digest in 8 bytes, and its names with their
/// total length before them. Each name follows its length, and lacks the key.
/// </remarks>
/// <param name="Bytes">What the rows count for toward <see cref="DocumentRows.MaxBytes"/>.</param>
/// <param name="Digest">A hash of all that the rows are derived from.</param>
/// <param name="EncodedNames">The names, in that form.</param>
internal readonly record struct RowGroup(int Number, long Bytes, ulong Digest, ReadOnlyMemory<byte> EncodedNames)
{
    public const int Filters = 0;
    public const int Text = 1;

    /// <summary>The number of a vector's group, less that of its field.</summary>
    public const int FirstVector = 2;

    /// <summary>The rows, with names that lack the key; null if the group was decoded.</summary>
    public List<Row>? Rows { get; private init; }

    public IndexTree Tree => Number >= FirstVector ? IndexTree.Vectors : IndexTree.Postings;

    public static RowGroup Create(int number, ulong digest, List<Row> rows, long bytes)
    {
        var names = new ArrayBufferWriter<byte>();
        rows.ForEach(row => WriteWithLength(names, row.Key.Span));
        return new RowGroup(number, bytes, digest, names.WrittenMemory) { Rows = rows };
    }

    public static ReadOnlyMemory<byte> Encode(List<RowGroup> groups)
    {
        var output = new ArrayBufferWriter<byte>();
        foreach (var group in groups)
        {
            WriteVarint(output, group.Number);
            WriteVarint(output, group.Bytes);
            BinaryPrimitives.WriteUInt64LittleEndian(output.GetSpan(sizeof(ulong)), group.Digest);
            output.Advance(sizeof(ulong));
            WriteWithLength(output, group.EncodedNames.Span);
        }

        return output.WrittenMemory;
    }

    public static List<RowGroup> Decode(ReadOnlyMemory<byte> encoded)
    {
        var groups = new List<RowGroup>();
        for (var offset = 0; offset < encoded.Length;)
        {
            var number = (int)Varint.Read(encoded.Span, ref offset);
            var bytes = Varint.Read(encoded.Span, ref offset);
            var digest = BinaryPrimitives.ReadUInt64LittleEndian(encoded.Span[offset..]);
            offset += sizeof(ulong);
            groups.Add(new RowGroup(number, bytes, digest, ReadWithLength(encoded, ref offset)));
        }

        return groups;
    }

    public IEnumerable<ReadOnlyMemory<byte>> GetNames()
    {
        for (var offset = 0; offset < EncodedNames.Length;)
        {
            yield return ReadWithLength(EncodedNames, ref offset);
        }
    }

    private static ReadOnlyMemory<byte> ReadWithLength(ReadOnlyMemory<byte> encoded, ref int offset)
    {
        var length = (int)Varint.Read(encoded.Span, ref offset);
        offset += length;
        return encoded[(offset - length)..offset];
    }

    private static void WriteWithLength(ArrayBufferWriter<byte> output, ReadOnlySpan<byte> bytes)
    {
        WriteVarint(output, bytes.Length);
        output.Write(bytes);
    }

    private static void WriteVarint(ArrayBufferWriter<byte> output, long number)
    {
        var length = 0;
        Varint.Write(output.GetSpan(sizeof(long)), ref length, number);
        output.Advance(length);
    }
}
