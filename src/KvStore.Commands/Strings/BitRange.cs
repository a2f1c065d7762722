using KvStore.Resp;

namespace KvStore.Commands;

/// <summary>The <c>[start [end [BYTE | BIT]]]</c> arguments of <c>BITCOUNT</c> and <c>BITPOS</c>.</summary>
/// <param name="Indexes">The inclusive range. Negative indexes count from the end of the string.</param>
/// <param name="IsInBits">Whether the indexes count bits rather than bytes.</param>
internal readonly record struct BitRange(IndexRange Indexes, bool IsInBits)
{
    /// <summary>Parses the range that starts at an argument. The default is the whole string.</summary>
    /// <exception cref="CommandException">The arguments are not a valid range.</exception>
    public static BitRange Parse(Arguments request, int index)
    {
        CommandException.ThrowIf(request.Count > index + 3);
        var isInBits = request.Count == index + 3 && request.GetChoice(index + 2, "BIT"u8, "BYTE"u8);
        var start = request.GetOptionalInteger(index) ?? 0;
        var end = request.GetOptionalInteger(index + 1) ?? -1;
        return new BitRange(new IndexRange(start, end), isInBits);
    }

    /// <summary>
    /// Returns the inclusive bit offsets within a string. The range is empty if the first exceeds the last.
    /// </summary>
    public (long FirstBit, long LastBit) Resolve(int lengthInBytes)
    {
        var (first, last) = Indexes.ResolveForString(IsInBits ? lengthInBytes * 8L : lengthInBytes);
        return IsInBits || first > last ? (first, last) : (first * 8, (last * 8) + 7);
    }
}
