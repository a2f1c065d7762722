using KvStore.Storage.Transactions;

namespace KvStore.Storage.Types;

/// <summary>
/// A list. Each element stands under its place, a number; the places are so far apart that others fit between. As long as nothing came
/// between two elements or left from there, an index leads straight to its place.
/// </summary>
internal sealed class ListValue(Collection elements)
{
    private const long Step = 1 << 16; // A million pushes a second on one side take four years to run out of places.

    public long Count => elements.Count;

    private CollectionHead Head => elements.Head;

    /// <inheritdoc cref="Collection.Find"/>
    public static ListValue? Find(Transaction keys, ReadOnlyMemory<byte> key) =>
        Collection.Find(keys, key, ValueKind.List) is { } elements ? new ListValue(elements) : null;

    /// <inheritdoc cref="Collection.FindOrMake"/>
    public static ListValue FindOrMake(Transaction keys, ReadOnlyMemory<byte> key) => new(Collection.FindOrMake(keys, key, ValueKind.List));

    /// <inheritdoc cref="Collection.Save"/>
    public void Save() => elements.Save();

    /// <summary>Some elements, beginning with one that is there.</summary>
    /// <param name="isReverse">Whether those before it follow, and not those behind it.</param>
    public IEnumerable<ReadOnlyMemory<byte>> Range(long from, long count, bool isReverse = false) =>
        count == 1 ? [elements.Get(KeyOf(PlaceOf(from))) ?? default]
        : count > 1 ? Elements(PlaceOf(from), isReverse).Take(Clamp(count)).Select(element => element.Value)
        : [];

    public void Push(ReadOnlyMemory<byte> value, bool isLeft)
    {
        (Head.First, Head.Last, Head.IsSparse) = Count == 0 ? (0, 0, false)
            : isLeft ? (Head.First - Step, Head.Last, Head.IsSparse)
            : (Head.First, Head.Last + Step, Head.IsSparse);
        elements.PutRow(KeyOf(isLeft ? Head.First : Head.Last), value);
        Head.Count++;
    }

    /// <summary>Takes all elements out but so many from one on, which must be there.</summary>
    public void Keep(long from, long count)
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
    public bool Insert(ReadOnlyMemory<byte> beside, ReadOnlyMemory<byte> value, bool isBefore)
    {
        var (index, pivot) = Elements(Head.First).Index().FirstOrDefault(element => IsEqual(element.Item.Value, beside), (-1, default));
        if (index < 0)
        {
            return false;
        }

        if (Elements(pivot.Place, isReverse: isBefore).Skip(1).Select(element => (long?)element.Place).FirstOrDefault() is not { } next)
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
        var places = Elements(count < 0 ? Head.Last : Head.First, isReverse: count < 0).Where(element => IsEqual(element.Value, value))
            .Select(element => element.Place).Take(count == 0 ? int.MaxValue : Clamp(count < 0 ? -(count + 1) + 1 : count)).ToList();
        places.ForEach(place => elements.RemoveRow(KeyOf(place)));
        Head.Count -= places.Count;
        if (places.Count > 0 && Count > 0)
        {
            Head.IsSparse = true;
            Head.First = Elements(Head.First).FirstOrDefault().Place;
            Head.Last = Elements(Head.Last, isReverse: true).FirstOrDefault().Place;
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
        var (end, step) = isLeft ? (Head.First, Step) : (Head.Last, -Step);
        var places = Head.IsSparse && count > 0 ? Elements(end, isReverse: !isLeft).Select(element => element.Place)
            : Enumerable.Range(0, int.MaxValue).Select(i => end + (i * step));
        var taken = places.Take(Clamp(count + 1)).ToList();
        foreach (var place in taken.Take(Clamp(count)))
        {
            elements.RemoveRow(KeyOf(place));
            Head.Count--;
        }

        (Head.First, Head.Last) = isLeft ? (taken.LastOrDefault(), Head.Last) : (Head.First, taken.LastOrDefault());
    }

    // Counted from the nearer end, where it cannot be computed.
    private long PlaceOf(long index) =>
        !Head.IsSparse ? Head.First + (index * Step)
        : index < Count / 2 ? Elements(Head.First).ElementAtOrDefault(Clamp(index)).Place
        : Elements(Head.Last, isReverse: true).ElementAtOrDefault(Clamp(Count - 1 - index)).Place;

    // Moves an element and all up to an end one step away, and says where it is now. The outermost goes first, since the next one may take
    // its place.
    private long Shift(long from, bool isLeft)
    {
        var by = isLeft ? -Step : Step;
        foreach (var (place, value) in Elements(from, isReverse: isLeft).Reverse())
        {
            elements.RemoveRow(KeyOf(place));
            elements.PutRow(KeyOf(place + by), value);
        }

        (Head.First, Head.Last) = isLeft ? (Head.First + by, Head.Last) : (Head.First, Head.Last + by);
        return from + by;
    }
}
