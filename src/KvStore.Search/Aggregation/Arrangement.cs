namespace KvStore.Search;

/// <summary>A <c>SORTBY</c> step, a <c>LIMIT</c> step, or both together.</summary>
internal sealed class Arrangement(Meter meter)
{
    private const int NanosecondsPerComparison = 50;

    /// <summary>The positions of the properties to sort by.</summary>
    public List<(int Property, bool IsDescending)> Keys { get; } = [];

    public int Offset { get; set; }

    /// <summary>The number of rows after the offset; null if the request names none.</summary>
    public int? Limit { get; set; }

    /// <summary>The number of rows that came in, once they have all been looked at.</summary>
    public long? Total { get; private set; }

    /// <param name="defaultLimit">For a sort without a <see cref="Limit"/>.</param>
    public IEnumerable<PropertyValue[]> Run(IEnumerable<PropertyValue[]> rows, int defaultLimit)
    {
        if (Keys.Count == 0 && Limit != 0)
        {
            return rows.Skip(Offset).Take(Limit!.Value);
        }

        // A row's number decides ties, so that pages do not overlap.
        var best = new PriorityQueue<PropertyValue[], (PropertyValue[] Row, long Number)>(
            Comparer<(PropertyValue[] Row, long Number)>.Create((left, right) => Compare(right, left)));
        var total = 0L;
        foreach (var row in rows)
        {
            meter.Retain(row.Sum(value => value.Bytes));
            best.Enqueue(row, (row, total++));
            if (best.Count > (long)Offset + (Limit ?? defaultLimit))
            {
                meter.Retain(-best.Dequeue().Sum(value => value.Bytes));
            }
        }

        Total = total;
        var sorted = new List<PropertyValue[]>(best.Count);
        while (best.TryDequeue(out var last, out _))
        {
            meter.Retain(-last.Sum(value => value.Bytes)); // The reply pays for those that it keeps.
            sorted.Add(last);
        }

        sorted.Reverse();
        return sorted.Skip(Offset);
    }

    private int Compare((PropertyValue[] Row, long Number) left, (PropertyValue[] Row, long Number) right)
    {
        foreach (var (property, isDescending) in Keys)
        {
            meter.Charge(NanosecondsPerComparison);
            var first = left.Row[property];
            var second = right.Row[property];
            if (PropertyValue.Compare(first, second) is not 0 and var order)
            {
                return isDescending || !first.HasValue || !second.HasValue ? -order : order; // No value comes last.
            }
        }

        return left.Number.CompareTo(right.Number);
    }
}
