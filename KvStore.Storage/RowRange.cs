namespace KvStore.Storage;

/// <summary>Rows in the order of their keys' bytes.</summary>
/// <param name="From">The first that may be among them.</param>
/// <param name="End">The first that is behind them.</param>
/// <param name="IsReverse">Whether they begin at the end.</param>
/// <param name="Limit">How many at most.</param>
internal readonly record struct RowRange(
    ReadOnlyMemory<byte> From, ReadOnlyMemory<byte> End, bool IsReverse = false, int Limit = int.MaxValue)
{
    public bool Equals(RowRange other) => From.Span.SequenceEqual(other.From.Span) && End.Span.SequenceEqual(other.End.Span)
        && (IsReverse, Limit) == (other.IsReverse, other.Limit);

    public override int GetHashCode() => HashCode.Combine(From.Length, End.Length, IsReverse, Limit);

    public bool Contains(ReadOnlySpan<byte> key) => key.SequenceCompareTo(From.Span) >= 0 && key.SequenceCompareTo(End.Span) < 0;
}

/// <summary>
/// The elements of collections stand among the rows of the state too, under the collection's id. They are behind all keys, since no UTF-8
/// text begins with this byte.
/// </summary>
internal static class ElementRow
{
    public const byte Mark = 0xFE;

    public const int IdBytes = 16;

    /// <summary>What the scripts of clients stand under, in place of a collection.</summary>
    public static readonly byte[] ScriptsId = new byte[IdBytes];

    /// <summary>What libraries of functions stand under; the next one.</summary>
    public static readonly byte[] FunctionsId = [.. new byte[IdBytes - 1], 1];

    /// <summary>What users stand under; the next one, and before all collections.</summary>
    public static readonly byte[] UsersId = [.. new byte[IdBytes - 1], 2];

    public static bool IsOne(ReadOnlySpan<byte> key) => key is [Mark, ..];

    public static byte[] KeyOf(ReadOnlySpan<byte> id, ReadOnlySpan<byte> element) => [Mark, .. id, .. element];

    /// <summary>The writes in an entry of the log, without elements: those change with what stands under their key.</summary>
    public static IEnumerable<Entry> WritesOf(Entry entry) => entry.Writes.Where(write => !IsOne(write.Key.Span));

    /// <summary>What all elements of a collection begin with.</summary>
    public static ReadOnlySpan<byte> CollectionOf(ReadOnlySpan<byte> key) => key[..(1 + IdBytes)];

    /// <summary>What an element is called in its collection.</summary>
    public static ReadOnlyMemory<byte> ElementOf(ReadOnlyMemory<byte> key) => key[(1 + IdBytes)..];

    /// <summary>All elements of a collection whose names begin so.</summary>
    public static RowRange RangeOf(ReadOnlySpan<byte> id, ReadOnlySpan<byte> prefix = default)
    {
        var from = KeyOf(id, prefix);
        return new RowRange(from, EndOf(from));
    }

    /// <summary>The first key behind all that begin like one.</summary>
    public static byte[] EndOf(ReadOnlySpan<byte> prefix)
    {
        var end = prefix.TrimEnd((byte)0xFF).ToArray();
        end[^1]++;
        return end;
    }
}
