using System.Runtime.InteropServices;

namespace KvStore.Storage;

/// <summary>Reduces a sequence of writes to the last write to each key, in key order.</summary>
/// <remarks>
/// Keys tend to share long prefixes, which a comparison sort would read again and again. This is an MSD radix sort
/// instead: it orders the keys by seven bytes at a time, held in an integer, and only looks further at keys that tie.
/// </remarks>
internal static class WriteSorter
{
    /// <summary>The most writes for which the buffer of <see cref="GetOrder"/> should be on the stack.</summary>
    public const int MaxStackCount = 128;

    private const int DigitBytes = 7;
    private const int MaxInsertionSortCount = 8;
    private const int Superseded = -1;

    [ThreadStatic]
    private static Stack<(int Start, int Length, int Offset)>? _spareGroups;

    /// <summary>Returns the last write to each key, in key order.</summary>
    /// <param name="writes">The writes, oldest first. A short list is sorted in place.</param>
    /// <returns>The result, which is <paramref name="writes"/> itself if that is short or already sorted.</returns>
    public static List<T> Sort<T>(List<T> writes)
        where T : struct, IKeyed
    {
        var source = CollectionsMarshal.AsSpan(writes);
        if (IsAscending<T>(source))
        {
            return writes;
        }

        if (source.Length <= MaxInsertionSortCount)
        {
            CollectionsMarshal.SetCount(writes, InsertionSort(source));
            return writes;
        }

        var buffer = source.Length <= MaxStackCount ? stackalloc int[source.Length] : new int[source.Length];
        var order = GetOrder<T>(source, buffer);
        var sorted = new List<T>(order.Length);
        foreach (var position in order)
        {
            sorted.Add(source[position]);
        }

        return sorted;
    }

    /// <summary>Returns the positions of the last write to each key, in key order.</summary>
    /// <param name="source">The writes, oldest first.</param>
    /// <param name="order">The buffer for the result, with room for all writes.</param>
    public static Span<int> GetOrder<T>(ReadOnlySpan<T> source, Span<int> order)
        where T : struct, IKeyed
    {
        order = order[..source.Length];
        for (var i = 0; i < order.Length; i++)
        {
            order[i] = i;
        }

        if (IsAscending(source))
        {
            return order;
        }

        var digits = ArrayPool<ulong>.Shared.Rent(source.Length);
        var groups = _spareGroups ?? new();
        _spareGroups = null;
        groups.Push((0, source.Length, 0));
        while (groups.TryPop(out var group))
        {
            var groupOrder = order.Slice(group.Start, group.Length);
            var groupDigits = digits.AsSpan(group.Start, group.Length);
            for (var i = 0; i < group.Length; i++)
            {
                groupDigits[i] = GetDigit(source[groupOrder[i]].Key.Span[group.Offset..]);
            }

            if (groupDigits.ContainsAnyExcept(groupDigits[0]))
            {
                groupDigits.Sort(groupOrder);
            }

            for (int first = 0, ties; first < group.Length; first += ties)
            {
                ties = groupDigits[first..].IndexOfAnyExcept(groupDigits[first]);
                if (ties < 0)
                {
                    ties = group.Length - first;
                }

                var hasMoreBytes = (byte)groupDigits[first] > DigitBytes;
                if (ties > 1 && hasMoreBytes)
                {
                    groups.Push((group.Start + first, ties, group.Offset + DigitBytes));
                }
                else if (ties > 1)
                {
                    KeepLatest(groupOrder.Slice(first, ties));
                }
            }
        }

        ArrayPool<ulong>.Shared.Return(digits);
        _spareGroups = source.Length <= MaxStackCount ? groups : null;
        var count = 0;
        foreach (var position in order)
        {
            order[count] = position;
            count += position == Superseded ? 0 : 1;
        }

        return order[..count];
    }

    /// <summary>Returns whether the keys are distinct and in order.</summary>
    public static bool IsAscending<T>(ReadOnlySpan<T> writes)
        where T : struct, IKeyed
    {
        for (var i = 1; i < writes.Length; i++)
        {
            if (writes[i - 1].Key.Span.SequenceCompareTo(writes[i].Key.Span) >= 0)
            {
                return false;
            }
        }

        return true;
    }

    /// <returns>The number of distinct keys, whose writes are now at the start of the span.</returns>
    private static int InsertionSort<T>(Span<T> writes)
        where T : struct, IKeyed
    {
        var count = 0;
        foreach (var write in writes)
        {
            var position = count;
            var order = 1;
            while (position > 0 && (order = write.Key.Span.SequenceCompareTo(writes[position - 1].Key.Span)) < 0)
            {
                position--;
            }

            if (order == 0)
            {
                writes[position - 1] = write;
                continue;
            }

            writes[position..count].CopyTo(writes[(position + 1)..]);
            writes[position] = write;
            count++;
        }

        return count;
    }

    // The next seven bytes, padded with zeros, and then the number of bytes that are left, up to eight.
    private static ulong GetDigit(ReadOnlySpan<byte> rest)
    {
        if (rest.Length > DigitBytes)
        {
            return (BinaryPrimitives.ReadUInt64BigEndian(rest) & ~0xFFUL) | (DigitBytes + 1);
        }

        var digit = (ulong)rest.Length;
        for (var i = 0; i < rest.Length; i++)
        {
            digit |= (ulong)rest[i] << (8 * (DigitBytes - i));
        }

        return digit;
    }

    private static void KeepLatest(Span<int> positions)
    {
        var latest = 0;
        foreach (var position in positions)
        {
            latest = Math.Max(latest, position);
        }

        positions.Fill(Superseded);
        positions[0] = latest;
    }
}
