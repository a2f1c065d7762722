using KvStore.Storage.Transactions;

namespace KvStore.Storage.Types;

/// <summary>
/// A Redis list in a transaction. Each element is a row keyed by a 64-bit position. Pushes leave a gap between
/// positions, so that <c>LINSERT</c> rarely has to move other elements.
/// </summary>
/// <remarks>
/// While the positions are evenly spaced, access by index is O(1). An insertion or removal in the middle makes the list
/// sparse, and access by index then scans from the nearer end.
/// </remarks>
internal sealed class RedisList(StoredCollection collection)
{
    // At a million pushes per second on one side, the positions last for four years.
    private const long Spacing = 1 << 16;

    public long Count => collection.Count;

    private CollectionMetadata Metadata => collection.Metadata;

    /// <inheritdoc cref="StoredCollection.Find"/>
    public static RedisList? Find(Transaction txn, ReadOnlyMemory<byte> key) =>
        StoredCollection.Find(txn, key, DataType.List) is { } collection ? new RedisList(collection) : null;

    /// <inheritdoc cref="StoredCollection.FindOrCreate"/>
    public static RedisList FindOrCreate(Transaction txn, ReadOnlyMemory<byte> key) =>
        new(StoredCollection.FindOrCreate(txn, key, DataType.List));

    /// <inheritdoc cref="StoredCollection.Flush"/>
    public void Flush() => collection.Flush();

    /// <summary>Enumerates up to <paramref name="count"/> elements, starting at a valid index.</summary>
    /// <param name="isReverse">Whether to move toward the head instead of the tail.</param>
    public IEnumerable<ReadOnlyMemory<byte>> Range(long from, long count, bool isReverse = false) => count switch
    {
        <= 0 => [],
        1 => [collection.Get(EncodePosition(GetPosition(from))) ?? default],
        _ => Scan(GetPosition(from), isReverse).Take(ClampToInt(count)).Select(element => element.Value),
    };

    /// <summary>Adds an element at the head (left) or the tail.</summary>
    public void Push(ReadOnlyMemory<byte> value, bool isLeft)
    {
        if (Count == 0)
        {
            Metadata.HeadPosition = 0;
            Metadata.TailPosition = 0;
            Metadata.IsSparse = false;
        }
        else
        {
            ExtendOutward(isLeft);
        }

        collection.PutRow(EncodePosition(isLeft ? Metadata.HeadPosition : Metadata.TailPosition), value);
        Metadata.Count++;
    }

    /// <summary>Keeps only <paramref name="count"/> elements starting at an index. The range must be valid.</summary>
    public void Trim(long from, long count)
    {
        if (count >= Count / 2)
        {
            RemoveFromEnd(Count - from - count, isLeft: false);
            RemoveFromEnd(from, isLeft: true);
            return;
        }

        // Rewriting the few remaining elements is cheaper than deleting all the others.
        var kept = Range(from, count).ToList();
        collection.Clear();
        kept.ForEach(value => Push(value, isLeft: false));
    }

    /// <summary>Replaces the element at a valid index.</summary>
    public void Set(long index, ReadOnlyMemory<byte> value) =>
        collection.PutRow(EncodePosition(GetPosition(index)), value);

    /// <summary>Inserts a value before or after the first element that equals <paramref name="pivotValue"/>.</summary>
    /// <returns>False if the pivot was not found.</returns>
    public bool Insert(ReadOnlyMemory<byte> pivotValue, ReadOnlyMemory<byte> value, bool isBefore)
    {
        var (pivotIndex, pivot) = Scan(Metadata.HeadPosition)
            .Index()
            .FirstOrDefault(element => element.Item.Value.Span.SequenceEqual(pivotValue.Span), (-1, default));
        if (pivotIndex < 0)
        {
            return false;
        }

        var neighbor = Scan(pivot.Position, isReverse: isBefore)
            .Skip(1)
            .Select(element => (long?)element.Position)
            .FirstOrDefault();
        if (neighbor is not { } neighborPosition)
        {
            Push(value, isLeft: isBefore);
            return true;
        }

        var low = isBefore ? neighborPosition : pivot.Position;
        var high = isBefore ? pivot.Position : neighborPosition;
        if (high - low == 1)
        {
            // The gap is used up. Make room by moving the shorter side of the list.
            if (pivotIndex < Count / 2)
            {
                low = ShiftOutward(low, isLeft: true);
            }
            else
            {
                high = ShiftOutward(high, isLeft: false);
            }
        }

        collection.PutRow(EncodePosition(low + ((high - low) / 2)), value);
        Metadata.Count++;
        Metadata.IsSparse = true;
        return true;
    }

    /// <summary>Removes elements that equal a value, as <c>LREM</c> does.</summary>
    /// <param name="count">The maximum to remove from the head, or from the tail if negative. 0 removes all.</param>
    /// <returns>The number of elements removed.</returns>
    public long Remove(ReadOnlyMemory<byte> value, long count)
    {
        var isFromTail = count < 0;
        var limit = count == 0 ? int.MaxValue : ClampToInt(isFromTail ? -count : count);
        var positions = Scan(isFromTail ? Metadata.TailPosition : Metadata.HeadPosition, isReverse: isFromTail)
            .Where(element => element.Value.Span.SequenceEqual(value.Span))
            .Select(element => element.Position)
            .Take(limit)
            .ToList();
        positions.ForEach(position => collection.RemoveRow(EncodePosition(position)));
        Metadata.Count -= positions.Count;
        if (positions.Count > 0 && Count > 0)
        {
            Metadata.IsSparse = true;
            Metadata.HeadPosition = Scan(Metadata.HeadPosition).FirstOrDefault().Position;
            Metadata.TailPosition = Scan(Metadata.TailPosition, isReverse: true).FirstOrDefault().Position;
        }

        return positions.Count;
    }

    private static int ClampToInt(long count) => (int)Math.Clamp(count, 0, int.MaxValue);

    // Flipping the sign bit makes negative positions sort before positive ones in byte order.
    private static byte[] EncodePosition(long position)
    {
        var bytes = new byte[sizeof(long)];
        BinaryPrimitives.WriteInt64BigEndian(bytes, position ^ long.MinValue);
        return bytes;
    }

    private static long DecodePosition(ReadOnlySpan<byte> bytes) =>
        BinaryPrimitives.ReadInt64BigEndian(bytes) ^ long.MinValue;

    private IEnumerable<(long Position, ReadOnlyMemory<byte> Value)> Scan(long fromPosition, bool isReverse = false) =>
        collection.Elements(from: EncodePosition(fromPosition), isReverse: isReverse)
            .Select(row => (DecodePosition(row.Element.Span), row.Value));

    private long GetPosition(long index)
    {
        if (!Metadata.IsSparse)
        {
            return Metadata.HeadPosition + (index * Spacing);
        }

        var element = index < Count / 2
            ? Scan(Metadata.HeadPosition).ElementAtOrDefault(ClampToInt(index))
            : Scan(Metadata.TailPosition, isReverse: true).ElementAtOrDefault(ClampToInt(Count - 1 - index));
        return element.Position;
    }

    private void RemoveFromEnd(long count, bool isLeft)
    {
        var endPosition = isLeft ? Metadata.HeadPosition : Metadata.TailPosition;
        var stride = isLeft ? Spacing : -Spacing;
        var inwardPositions = Metadata.IsSparse && count > 0
            ? Scan(endPosition, isReverse: !isLeft).Select(element => element.Position)
            : Enumerable.Range(0, int.MaxValue).Select(i => endPosition + (i * stride));

        // The position after the removed ones becomes the new head or tail.
        var positions = inwardPositions.Take(ClampToInt(count + 1)).ToList();
        foreach (var position in positions.Take(ClampToInt(count)))
        {
            collection.RemoveRow(EncodePosition(position));
            Metadata.Count--;
        }

        if (isLeft)
        {
            Metadata.HeadPosition = positions.LastOrDefault();
        }
        else
        {
            Metadata.TailPosition = positions.LastOrDefault();
        }
    }

    /// <summary>Moves the elements from a position to the head or tail outward by one spacing.</summary>
    /// <returns>The new position of the element at <paramref name="fromPosition"/>.</returns>
    private long ShiftOutward(long fromPosition, bool isLeft)
    {
        // The outermost element moves first, because the next one may move into its position.
        var offset = isLeft ? -Spacing : Spacing;
        foreach (var (position, value) in Scan(fromPosition, isReverse: isLeft).Reverse())
        {
            collection.RemoveRow(EncodePosition(position));
            collection.PutRow(EncodePosition(position + offset), value);
        }

        ExtendOutward(isLeft);
        return fromPosition + offset;
    }

    private void ExtendOutward(bool isLeft)
    {
        if (isLeft)
        {
            Metadata.HeadPosition -= Spacing;
        }
        else
        {
            Metadata.TailPosition += Spacing;
        }
    }
}
