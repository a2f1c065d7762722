namespace KvStore.Search;

/// <summary>A <c>SORTBY</c> step, a <c>LIMIT</c> step, or both together.</summary>
internal sealed class Arrangement(Meter meter)
{
    private const int NanosecondsPerComparison = 50;

    /// <summary>What to sort by; empty for a <c>LIMIT</c> alone.</summary>
    public List<SortKey> Keys { get; } = [];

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

        var best = new PriorityQueue<Item, Item>(Comparer<Item>.Create((left, right) => Compare(right, left)));
        var total = 0L;
        foreach (var row in rows)
        {
            var item = new Item(row, [.. Keys.Select(key => key.Read(row, meter))], total++);
            if (best.Count == (long)Offset + (Limit ?? defaultLimit))
            {
                if (best.Count == 0 || Compare(item, best.Peek()) > 0)
                {
                    continue;
                }

                meter.Retain(-best.Dequeue().Bytes);
            }

            meter.Charge(item.Bytes / 4);
            meter.Retain(item.Bytes);
            item = item.Detach();
            best.Enqueue(item, item);
        }

        Total = total;
        var sorted = new Stack<Item>(best.Count);
        while (best.TryDequeue(out var last, out _))
        {
            sorted.Push(last);
        }

        return Release(sorted).Skip(Offset);
    }

    // A later step can add to a row, and pays for it only until the next one. So no row must stay referenced here.
    private IEnumerable<PropertyValue[]> Release(Stack<Item> items)
    {
        while (items.TryPop(out var item))
        {
            meter.Retain(-item.Bytes);
            yield return item.Row;
        }
    }

    private int Compare(Item left, Item right)
    {
        for (var i = 0; i < Keys.Count; i++)
        {
            meter.Charge(NanosecondsPerComparison);
            var first = left.SortValues[i];
            var second = right.SortValues[i];
            if (PropertyValue.Compare(first, second) is not 0 and var order)
            {
                // No value comes last.
                return Keys[i].IsDescending || !first.HasValue || !second.HasValue ? -order : order;
            }
        }

        return left.Number.CompareTo(right.Number);
    }

    /// <param name="Number">Decides ties, so that pages do not overlap.</param>
    private readonly record struct Item(PropertyValue[] Row, PropertyValue[] SortValues, long Number)
    {
        public long Bytes => Row.Concat(SortValues).Sum(value => value.Bytes);

        // A short text can be a slice of a long one.
        public Item Detach() => new(
            Array.ConvertAll(Row, value => value.Detach()),
            Array.ConvertAll(SortValues, value => value.Detach()),
            Number);
    }
}
