namespace KvStore.Storage;

/// <summary>
/// A Redis list in a transaction. Each element is a row keyed by a 64-bit position. Pushes leave a gap between
/// positions, so that <c>LINSERT</c> rarely has to move other elements.
/// </summary>
/// <remarks>
/// While the positions are evenly spaced, an index maps directly to a row, so no other part of the list has to be in
/// memory. An insertion or removal in the middle makes the list sparse, and an index is then a rank among the rows.
/// </remarks>
public sealed class RedisList(StoredCollection collection) : RedisCollection(collection)
{
    // At a million pushes per second on one side, the positions last for four years.
    private const long Spacing = 1 << 16;

    // Unless a limit depends on the size, a trim reads only this much of what it removes. Other writes can be waiting.
    private const long MaxMeasuredBytes = 16 << 20;

    // The bounds keep a load from disk away from the tombstones of popped elements.
    private KeyRange AllRows => GetRange(Metadata.HeadPosition, Metadata.TailPosition);

    /// <inheritdoc cref="StoredCollection.Find"/>
    public static RedisList? Find(Transaction txn, ReadOnlyMemory<byte> key) =>
        StoredCollection.Find(txn, key, ValueKind.List) is { } collection ? new RedisList(collection) : null;

    /// <inheritdoc cref="StoredCollection.FindOrCreate"/>
    public static RedisList FindOrCreate(Transaction txn, ReadOnlyMemory<byte> key) =>
        new(StoredCollection.FindOrCreate(txn, key, ValueKind.List));

    /// <summary>Returns the element at a valid index.</summary>
    public ReadOnlyMemory<byte> Get(long index) => Collection.Get(EncodePosition(GetPosition(index))) ?? default;

    /// <summary>Lazily enumerates consecutive elements, which are the values of the rows.</summary>
    /// <param name="skip">The number of elements to leave out at the beginning, which costs O(log n).</param>
    /// <param name="limit">The maximum number of elements.</param>
    /// <param name="isReverse">Whether to begin at the tail instead of the head.</param>
    public RowCursor Scan(long skip = 0, long limit = long.MaxValue, bool isReverse = false)
    {
        if (Metadata.IsSparse || skip >= Count)
        {
            return Collection.ScanByRank(AllRows, skip, limit, isReverse);
        }

        var range = isReverse
            ? GetRange(Metadata.HeadPosition, Metadata.TailPosition - (skip * Spacing))
            : GetRange(Metadata.HeadPosition + (skip * Spacing), Metadata.TailPosition);
        return Collection.Rows.Scan(range, isReverse, limit: limit);
    }

    /// <summary>Adds an element at the head (left) or the tail.</summary>
    public void Push(ReadOnlyMemory<byte> value, bool isLeft)
    {
        if (Count == 0)
        {
            Metadata.HeadPosition = 0;
            Metadata.TailPosition = 0;
            Metadata.IsSparse = false;
        }
        else if (isLeft)
        {
            Metadata.HeadPosition -= Spacing;
        }
        else
        {
            Metadata.TailPosition += Spacing;
        }

        Collection.PutRow(EncodePosition(isLeft ? Metadata.HeadPosition : Metadata.TailPosition), value, isNew: true);
        Metadata.Count++;
        Metadata.CountElements(1, value.Length);
    }

    /// <summary>Removes and returns the element at the head (left) or the tail. The list must not be empty.</summary>
    public ReadOnlyMemory<byte> Pop(bool isLeft)
    {
        var value = Get(isLeft ? 0 : Count - 1);
        Metadata.CountElements(-1, -value.Length);
        RemoveFromEnd(1, isLeft);
        return value;
    }

    /// <summary>Keeps only <paramref name="count"/> elements starting at an index. The range must be valid.</summary>
    public void Trim(long from, long count)
    {
        if (count >= Count / 2)
        {
            TrimEnd(Count - from - count, isLeft: false);
            TrimEnd(from, isLeft: true);
            return;
        }

        // Rewriting the few remaining elements is cheaper than deleting all the others.
        var kept = Scan(from, count).ToList();
        Collection.Clear();
        kept.ForEach(row => Push(row.Value, isLeft: false));
    }

    /// <summary>Replaces the element at a valid index.</summary>
    public void Set(long index, ReadOnlyMemory<byte> value)
    {
        var element = EncodePosition(GetPosition(index));
        Metadata.CountElements(0, value.Length - Collection.Rows.GetValueLength(element));
        Collection.PutRow(element, value);
    }

    /// <summary>Inserts a value before or after the first element that equals <paramref name="pivot"/>.</summary>
    /// <returns>False if the pivot was not found.</returns>
    public bool Insert(ReadOnlySpan<byte> pivot, ReadOnlyMemory<byte> value, bool isBefore)
    {
        long? previous = null;
        foreach (var row in Scan())
        {
            var position = DecodePosition(row);
            if (row.Value.Span.SequenceEqual(pivot))
            {
                InsertAfter(isBefore ? previous : position, value);
                return true;
            }

            previous = position;
        }

        return false;
    }

    /// <summary>Removes elements that equal a value, as <c>LREM</c> does.</summary>
    /// <param name="count">The maximum to remove from the head, or from the tail if negative. 0 removes all.</param>
    /// <returns>The number of elements removed.</returns>
    public long Remove(ReadOnlyMemory<byte> value, long count)
    {
        var limit = count == 0 ? int.MaxValue : int.CreateSaturating(Math.Abs(count));
        var matches = new List<long>();
        for (var rows = Scan(isReverse: count < 0); matches.Count < limit && rows.MoveNext();)
        {
            if (rows.Current.Value.Span.SequenceEqual(value.Span))
            {
                matches.Add(DecodePosition(rows.Current));
            }
        }

        matches.ForEach(position => Collection.RemoveRow(EncodePosition(position)));
        Metadata.Count -= matches.Count;
        Metadata.CountElements(-matches.Count, -(long)matches.Count * value.Length);
        if (matches.Contains(Metadata.HeadPosition))
        {
            Metadata.HeadPosition = FindPosition(0);
        }

        if (matches.Contains(Metadata.TailPosition))
        {
            Metadata.TailPosition = FindPosition(Count - 1);
        }

        Metadata.IsSparse |= Metadata.TailPosition - Metadata.HeadPosition != (Count - 1) * Spacing;
        return matches.Count;
    }

    // Flipping the sign bit makes negative positions sort before positive ones in byte order.
    private static byte[] EncodePosition(long position) => BigEndian.Encode(position ^ long.MinValue);

    private static long DecodePosition(Row row) => BinaryPrimitives.ReadInt64BigEndian(row.Key.Span) ^ long.MinValue;

    private static KeyRange GetRange(long first, long last) => new(EncodePosition(first), EncodePosition(last + 1));

    private long GetPosition(long index)
    {
        if (!Metadata.IsSparse || index == 0)
        {
            return Metadata.HeadPosition + (index * Spacing);
        }

        return index == Count - 1 ? Metadata.TailPosition : FindPosition(index);
    }

    // Returns 0 if there is no such element.
    private long FindPosition(long index)
    {
        if (Collection.GetByRank(AllRows, index) is not { } row)
        {
            return 0;
        }

        Collection.IgnoreValue(row);
        return DecodePosition(row);
    }

    private void TrimEnd(long count, bool isLeft)
    {
        var remainingReadBytes = Transaction.Budget.RemainingReadBytes;
        var (readCount, readBytes) = (0L, 0L);
        var rows = Scan(limit: Metadata.HasElementBytes ? count : 0, isReverse: !isLeft);
        var isLimited = Transaction.Source.Eviction.GetGroup(Transaction.Database).MaxBytes > 0;
        for (; (isLimited || readBytes < MaxMeasuredBytes) && rows.MoveNext(); readCount++)
        {
            readBytes += rows.Current.Value.Length;
            Transaction.Budget.RemainingReadBytes = remainingReadBytes; // Nothing of it is kept.
        }

        Metadata.CountElements(-readCount, -readBytes);
        if (readCount < count && Metadata.HasElementBytes)
        {
            // The rest counts as average, which also removes its share of an earlier estimate's error.
            var averageBytes = Metadata.ElementBytes / (Count - readCount);
            Metadata.CountElements(count: 0, -averageBytes * (count - readCount));
            Metadata.EstimatedCount = 2 * Count; // Outdated, so a sample of what remains can lower it.
        }

        RemoveFromEnd(count, isLeft);
    }

    private void RemoveFromEnd(long count, bool isLeft)
    {
        // Each position is needed to delete its row, and the one that follows them is the new head or tail.
        var position = isLeft ? Metadata.HeadPosition : Metadata.TailPosition;
        var inward = Metadata.IsSparse ? Scan(skip: 1, count, isReverse: !isLeft) : default;
        for (var i = 0L; i < count; i++)
        {
            var removed = position;
            if (inward.MoveNext())
            {
                Collection.IgnoreValue(inward.Current);
                position = DecodePosition(inward.Current);
            }
            else
            {
                position += isLeft ? Spacing : -Spacing;
            }

            Collection.RemoveRow(EncodePosition(removed));
        }

        Metadata.Count -= count;
        if (isLeft)
        {
            Metadata.HeadPosition = position;
        }
        else
        {
            Metadata.TailPosition = position;
        }
    }

    /// <summary>
    /// Inserts a value into the gap after a position. If the gap is used up, the next elements are spread out: the
    /// fewest j of them that have more than j² positions to share. This moves O(log n) elements per insertion,
    /// amortized (P. Dietz and D. Sleator, "Two algorithms for maintaining order in a list", 1987).
    /// </summary>
    /// <param name="predecessor">The position of an element, or null to insert at the head.</param>
    private void InsertAfter(long? predecessor, ReadOnlyMemory<byte> value)
    {
        if (predecessor is not { } origin || origin == Metadata.TailPosition)
        {
            Push(value, isLeft: predecessor is null);
            return;
        }

        List<Row> moved = [];
        long? step = null;
        foreach (var row in Collection.Rows.Scan(GetRange(origin + 1, Metadata.TailPosition)))
        {
            var width = DecodePosition(row) - origin;
            var sharers = moved.Count + 1L;
            if (width > sharers * sharers)
            {
                step = width / (sharers + 1);
                break;
            }

            moved.Add(row);
        }

        moved.ForEach(row => Collection.RemoveRow(row.Key));
        var position = origin;
        foreach (var element in moved.Select(row => row.Value).Prepend(value))
        {
            position += step ?? Spacing; // There is unlimited room beyond the tail.
            Collection.PutRow(EncodePosition(position), element);
        }

        if (step is null)
        {
            Metadata.TailPosition = position;
        }

        Metadata.Count++;
        Metadata.CountElements(1, value.Length);
        Metadata.IsSparse = true;
    }
}
