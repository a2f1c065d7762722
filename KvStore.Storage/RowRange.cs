namespace KvStore.Storage;

/// <summary>A half-open range of row keys, with a scan direction and a limit.</summary>
/// <param name="Start">The inclusive lower bound.</param>
/// <param name="End">The exclusive upper bound.</param>
/// <param name="IsReverse">Whether the scan runs from the upper bound downward.</param>
/// <param name="Limit">The maximum number of rows.</param>
internal readonly record struct RowRange(
    ReadOnlyMemory<byte> Start, ReadOnlyMemory<byte> End, bool IsReverse = false, int Limit = int.MaxValue)
{
    /// <summary>Compares the bounds by content rather than by reference.</summary>
    public bool Equals(RowRange other) =>
        Start.Span.SequenceEqual(other.Start.Span)
        && End.Span.SequenceEqual(other.End.Span)
        && IsReverse == other.IsReverse
        && Limit == other.Limit;

    public override int GetHashCode() => HashCode.Combine(Start.Length, End.Length, IsReverse, Limit);

    public bool Contains(ReadOnlySpan<byte> key) =>
        key.SequenceCompareTo(Start.Span) >= 0 && key.SequenceCompareTo(End.Span) < 0;
}
