namespace KvStore.Storage;

/// <summary>Rows in the order of their keys' bytes.</summary>
/// <param name="Start">The first that may be among them.</param>
/// <param name="End">The first that is behind them.</param>
/// <param name="IsReverse">Whether they begin at the end.</param>
/// <param name="Limit">How many at most.</param>
internal readonly record struct RowRange(
    ReadOnlyMemory<byte> Start, ReadOnlyMemory<byte> End, bool IsReverse = false, int Limit = int.MaxValue)
{
    public bool Equals(RowRange other) =>
        Start.Span.SequenceEqual(other.Start.Span) && End.Span.SequenceEqual(other.End.Span)
            && (IsReverse, Limit) == (other.IsReverse, other.Limit);

    public override int GetHashCode() => HashCode.Combine(Start.Length, End.Length, IsReverse, Limit);

    public bool Contains(ReadOnlySpan<byte> key) =>
        key.SequenceCompareTo(Start.Span) >= 0 && key.SequenceCompareTo(End.Span) < 0;
}

/// <summary>
/// The elements of collections stand among the rows of the state too, under the collection's id. They are behind all
/// keys, since no UTF-8 text begins with this byte.
/// </summary>
internal static class ElementRow
{
    public const byte Marker = 0xFE;

    public const int IdBytes = 16;

    /// <summary>What the scripts of clients stand under, in place of a collection.</summary>
    public static readonly byte[] ScriptsId = new byte[IdBytes];

    /// <summary>What libraries of functions stand under; the next one.</summary>
    public static readonly byte[] FunctionsId = [.. new byte[IdBytes - 1], 1];

    /// <summary>What users stand under; the next one, and before all collections.</summary>
    public static readonly byte[] UsersId = [.. new byte[IdBytes - 1], 2];

    public static bool IsElementKey(ReadOnlySpan<byte> key) => key is [Marker, ..];

    public static byte[] CreateKey(ReadOnlySpan<byte> id, ReadOnlySpan<byte> element) => [Marker, .. id, .. element];

    /// <summary>
    /// The writes in an entry of the log, without elements: those change with what stands under their key.
    /// </summary>
    public static IEnumerable<Entry> GetTopLevelWrites(Entry entry) =>
        entry.Writes.Where(write => !IsElementKey(write.Key.Span));

    /// <summary>What all elements of a collection begin with.</summary>
    public static ReadOnlySpan<byte> GetCollectionPrefix(ReadOnlySpan<byte> key) => key[..(1 + IdBytes)];

    /// <summary>What an element is called in its collection.</summary>
    public static ReadOnlyMemory<byte> GetElement(ReadOnlyMemory<byte> key) => key[(1 + IdBytes)..];

    /// <summary>All elements of a collection whose names begin so.</summary>
    public static RowRange GetRange(ReadOnlySpan<byte> id, ReadOnlySpan<byte> prefix = default)
    {
        var from = CreateKey(id, prefix);
        return new RowRange(from, GetUpperBound(from));
    }

    /// <summary>The first key behind all that begin like one.</summary>
    public static byte[] GetUpperBound(ReadOnlySpan<byte> prefix)
    {
        var end = prefix.TrimEnd((byte)0xFF).ToArray();
        end[^1]++;
        return end;
    }
}
