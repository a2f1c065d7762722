using KvStore.Storage.Transactions;

namespace KvStore.Storage.Types;

/// <summary>
/// A list. Each element stands under its place, a number; the places are so far apart that others fit between. As long
/// as nothing came between two elements or left from there, an index leads straight to its place.
/// </summary>
internal sealed class RedisList(StoredCollection elements)
{
    private const long Step = 1 << 16; // A million pushes a second on one side take four years to run out of places.

    public long Count => elements.Count;

    private CollectionMetadata Head => elements.Metadata;

    /// <inheritdoc cref="StoredCollection.Find"/>
    public static RedisList? Find(Transaction txn, ReadOnlyMemory<byte> key) =>
        StoredCollection.Find(txn, key, DataType.List) is { } elements ? new RedisList(elements) : null;

    /// <inheritdoc cref="StoredCollection.FindOrCreate"/>
    public static RedisList FindOrCreate(Transaction txn, ReadOnlyMemory<byte> key) =>
        new(StoredCollection.FindOrCreate(txn, key, DataType.List));

    /// <inheritdoc cref="StoredCollection.Flush"/>
    public void Flush() => elements.Flush();

    /// <summary>Some elements, beginning with one that is there.</summary>
    /// <param name="isReverse">Whether those before it follow, and not those behind it.</param>
    public IEnumerable<ReadOnlyMemory<byte>> Range(long from, long count, bool isReverse = false) =>
        count == 1 ? [elements.Get(KeyOf(PlaceOf(from))) ?? default]
        : count > 1 ? Elements(PlaceOf(from), isReverse).Take(Clamp(count)).Select(element => element.Value)
        : [];

    public void Push(ReadOnlyMemory<byte> value, bool isLeft)
    {
        (Head.HeadPosition, Head.TailPosition, Head.IsSparse) = Count == 0 ? (0, 0, false)
            : isLeft ? (Head.HeadPosition - Step, Head.TailPosition, Head.IsSparse)
            : (Head.HeadPosition, Head.TailPosition + Step, Head.IsSparse);
        elements.PutRow(KeyOf(isLeft ? Head.HeadPosition : Head.TailPosition), value);
        Head.Count++;
    }

    /// <summary>Takes all elements out but so many from one on, which must be there.</summary>
    public void Trim(long from, long count)
    {
        if (count >= Count / 2)
        {
            Drop(Count - from - count, isLeft: false);
            Drop(from, isLeft: true);
            return;
        }

        var kept = Range(from, count).ToList(); // It is less work to write these anew.
        elements.Clear();
        kept.ForEach(value => Push(value, isLeft: false));
    }

    /// <summary>Puts another value in the place of an element that is there.</summary>
    public void Set(long index, ReadOnlyMemory<byte> value) => elements.PutRow(KeyOf(PlaceOf(index)), value);

    /// <summary>Puts a value beside the first element that equals another one.</summary>
    /// <returns>False when none does.</returns>
    public bool Insert(ReadOnlyMemory<byte> pivotValue, ReadOnlyMemory<byte> value, bool isBefore)
    {
        var (index, pivot) = Elements(Head.HeadPosition)
            .Index()
            .FirstOrDefault(element => IsEqual(element.Item.Value, pivotValue), (-1, default));
        if (index < 0)
        {
            return false;
        }

        if (Elements(pivot.Place, isReverse: isBefore)
            .Skip(1)
            .Select(element => (long?)element.Place)
            .FirstOrDefault() is not { } next)
        {
            Push(value, isLeft: isBefore);
            return true;
        }

        var (low, high) = isBefore ? (next, pivot.Place) : (pivot.Place, next);
        if (high - low == 1)
        {
            (low, high) = index < Count / 2 ? (Shift(low, isLeft: true), high) : (low, Shift(high, isLeft: false));
        }

        elements.PutRow(KeyOf(low + ((high - low) / 2)), value);
        Head.Count++;
        Head.IsSparse = true;
        return true;
    }

    /// <summary>Takes out the elements that equal a value.</summary>
    /// <param name="count">How many at most: the first ones, or below zero the last ones; 0 for all.</param>
    /// <returns>How many there were.</returns>
    public long Remove(ReadOnlyMemory<byte> value, long count)
    {
        var places = Elements(count < 0 ? Head.TailPosition : Head.HeadPosition, isReverse: count < 0)
            .Where(element => IsEqual(element.Value, value))
            .Select(element => element.Place)
            .Take(count == 0 ? int.MaxValue : Clamp(count < 0 ? -(count + 1) + 1 : count))
            .ToList();
        places.ForEach(place => elements.RemoveRow(KeyOf(place)));
        Head.Count -= places.Count;
        if (places.Count > 0 && Count > 0)
        {
            Head.IsSparse = true;
            Head.HeadPosition = Elements(Head.HeadPosition).FirstOrDefault().Place;
            Head.TailPosition = Elements(Head.TailPosition, isReverse: true).FirstOrDefault().Place;
        }

        return places.Count;
    }

    private static bool IsEqual(ReadOnlyMemory<byte> a, ReadOnlyMemory<byte> b) => a.Span.SequenceEqual(b.Span);

    private static int Clamp(long count) => (int)Math.Clamp(count, 0, int.MaxValue);

    // In the order of the bytes, those below zero come first.
    private static byte[] KeyOf(long place)
    {
        var key = new byte[sizeof(long)];
        BinaryPrimitives.WriteInt64BigEndian(key, place ^ long.MinValue);
        return key;
    }

    private IEnumerable<(long Place, ReadOnlyMemory<byte> Value)> Elements(long from, bool isReverse = false) =>
        elements.Elements(from: KeyOf(from), isReverse: isReverse)
            .Select(row => (BinaryPrimitives.ReadInt64BigEndian(row.Element.Span) ^ long.MinValue, row.Value));

    private void Drop(long count, bool isLeft)
    {
        // One more, which is the end from now on.
        var (end, step) = isLeft ? (Head.HeadPosition, Step) : (Head.TailPosition, -Step);
        var places = Head.IsSparse && count > 0 ? Elements(end, isReverse: !isLeft).Select(element => element.Place)
            : Enumerable.Range(0, int.MaxValue).Select(i => end + (i * step));
        var taken = places.Take(Clamp(count + 1)).ToList();
        foreach (var place in taken.Take(Clamp(count)))
        {
            elements.RemoveRow(KeyOf(place));
            Head.Count--;
        }

        (Head.HeadPosition, Head.TailPosition) = isLeft
            ? (taken.LastOrDefault(), Head.TailPosition)
            : (Head.HeadPosition, taken.LastOrDefault());
    }

    // Counted from the nearer end, where it cannot be computed.
    private long PlaceOf(long index) =>
        !Head.IsSparse ? Head.HeadPosition + (index * Step)
        : index < Count / 2 ? Elements(Head.HeadPosition).ElementAtOrDefault(Clamp(index)).Place
        : Elements(Head.TailPosition, isReverse: true).ElementAtOrDefault(Clamp(Count - 1 - index)).Place;

    // Moves an element and all up to an end one step away, and says where it is now. The outermost goes first, since
    // the next one may take its place.
    private long Shift(long from, bool isLeft)
    {
        var by = isLeft ? -Step : Step;
        foreach (var (place, value) in Elements(from, isReverse: isLeft).Reverse())
        {
            elements.RemoveRow(KeyOf(place));
            elements.PutRow(KeyOf(place + by), value);
        }

        (Head.HeadPosition, Head.TailPosition) = isLeft
            ? (Head.HeadPosition + by, Head.TailPosition)
            : (Head.HeadPosition, Head.TailPosition + by);
        return from + by;
    }
}
