namespace KvStore.Search;

/// <summary>
/// The first number of each of a document's first numeric fields. Its tag and number postings all repeat it, so that
/// a query such as "this category, under 20, best rated first" scans one list and looks nothing up.
/// </summary>
/// <remarks>A byte with a bit for each field that has several numbers, then a double each, or NaN for none.</remarks>
internal static class Summary
{
    public static byte[] Create(int slotCount) => new byte[1 + (slotCount * sizeof(double))];

    public static void Write(byte[] summary, int slot, List<double> numbers)
    {
        summary[0] |= (byte)(numbers.Count > 1 ? 1 << slot : 0);
        var first = numbers.Count > 0 ? numbers[0] : double.NaN;
        BinaryPrimitives.WriteDoubleLittleEndian(summary.AsSpan(1 + (slot * sizeof(double))), first);
    }

    /// <summary>Returns NaN also for a field that was added with <c>SKIPINITIALSCAN</c> after the last write.</summary>
    public static double ReadFirst(ReadOnlySpan<byte> summary, int slot) =>
        1 + (slot * sizeof(double)) is var offset && offset < summary.Length
            ? BinaryPrimitives.ReadDoubleLittleEndian(summary[offset..])
            : double.NaN;

    public static bool HasSeveral(ReadOnlySpan<byte> summary, int slot) => (summary[0] & (1 << slot)) != 0;
}
