using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>Chooses the key that <c>RANDOMKEY</c> returns.</summary>
/// <remarks>
/// A random rank gives a uniform choice, but finding it loads every earlier key that has not been counted yet. A large
/// keyspace is therefore first narrowed down by bisection, which needs only a few seeks per step, to a part that is
/// small or has been counted. Every key can be chosen, though those in sparse parts are chosen more often.
/// </remarks>
internal static class KeyspaceSampler
{
    private const int MaxUniformKeys = 10_000;

    // Bisection counts each half up to this limit, and stops at a half that is smaller.
    private const int MaxCountedKeys = 256;

    /// <summary>Returns a random live key, or null if there is none.</summary>
    public static ReadOnlyMemory<byte>? Sample(Keyspace keyspace, Random random)
    {
        if (keyspace.RowCount == 0)
        {
            return null;
        }

        var all = keyspace.GetRange();
        var (range, count) = keyspace.RowCount <= MaxUniformKeys
            ? (all, keyspace.RowCount)
            : ChooseCountedRange(keyspace.Rows, all, random);
        var start = keyspace.Rows.Scan(range, skip: random.NextInt64(count), limit: 1)
            .Select(row => row.Key)
            .FirstOrDefault(all.Start);

        // If the chosen key has expired, the next live one takes its place.
        return keyspace.Scan(all with { Start = start })
            .Concat(keyspace.Scan(all with { End = start.ToArray() }))
            .Select(item => (ReadOnlyMemory<byte>?)item.Key)
            .FirstOrDefault();
    }

    private static (KeyRange Range, long Count) ChooseCountedRange(OrderedRows rows, KeyRange range, Random random)
    {
        long count = MaxCountedKeys;
        while (count == MaxCountedKeys)
        {
            if (rows.CountWithoutLoading(range) is { } exactCount)
            {
                return (range, exactCount);
            }

            if (FindMiddle(rows, range) is not { } middle)
            {
                break;
            }

            var lower = range with { End = middle };
            var upper = range with { Start = middle };
            var lowerCount = rows.Count(lower, MaxCountedKeys);
            var upperCount = rows.Count(upper, MaxCountedKeys);
            var choosesLower = random.NextInt64(lowerCount + upperCount) < lowerCount;
            range = choosesLower ? lower : upper;
            count = choosesLower ? lowerCount : upperCount;
        }

        return (range, count);
    }

    // Returns a bound above the first key of a range and not above the last, or null if there are not two keys.
    private static byte[]? FindMiddle(OrderedRows rows, KeyRange range)
    {
        var first = rows.Scan(range, limit: 1).FirstOrDefault().Key.Span;
        var last = rows.Scan(range, isReverse: true, limit: 1).FirstOrDefault().Key.Span;
        if (first.SequenceCompareTo(last) >= 0)
        {
            return null;
        }

        var common = first.CommonPrefixLength(last);
        var low = common < first.Length ? first[common] : -1;
        return [.. last[..common], (byte)((low + last[common] + 1) / 2)];
    }
}
