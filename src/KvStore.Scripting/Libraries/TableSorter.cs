using Lua;

namespace KvStore.Scripting;

/// <summary>Implements <c>table.sort</c>.</summary>
/// <remarks>
/// The sort is not stable, so the order of equal items depends on the algorithm. This is the one that Lua 5.1 uses:
/// quicksort with the median of three, from Robert Sedgewick's <em>Algorithms</em>.
/// </remarks>
internal sealed class TableSorter(LuaCall call, LuaTable table, LuaValue comparator)
{
    private const int NanosecondsPerComparison = 20;
    private const int ComparedCharactersPerNanosecond = 8;

    private readonly ScriptContext _context = call.Context;

    public static int Sort(LuaCall call)
    {
        var table = call.GetWritableTable(0);
        var comparator = call.IsNil(1) ? LuaValue.Nil : call.GetFunction(1);
        new TableSorter(call, table, comparator).Sort(1, LuaOperators.GetLength(table));
        return call.Return();
    }

    // Only the smaller part is sorted by recursion, which limits its depth to the logarithm of the length.
    private void Sort(int first, int last)
    {
        while (first < last && Partition(first, last) is { } pivot)
        {
            if (pivot - first < last - pivot)
            {
                Sort(first, pivot - 1);
                first = pivot + 1;
            }
            else
            {
                Sort(pivot + 1, last);
                last = pivot - 1;
            }
        }
    }

    // Returns the final index of the pivot, or null if there were at most three items, which are now sorted.
    private int? Partition(int first, int last)
    {
        var middle = first + ((last - first) / 2);
        Order(first, last);
        if (middle > first && !Order(first, middle))
        {
            Order(middle, last);
        }

        if (last - first < 3)
        {
            return null;
        }

        var pivot = table[middle];
        Swap(middle, last - 1);
        var left = first;
        var right = last - 1;
        while (true)
        {
            while (IsLess(table[++left], pivot))
            {
                call.ThrowIf(left > last, "invalid order function for sorting");
            }

            while (IsLess(pivot, table[--right]))
            {
                call.ThrowIf(right < first, "invalid order function for sorting");
            }

            if (right < left)
            {
                Swap(last - 1, left);
                return left;
            }

            Swap(left, right);
        }
    }

    // Returns whether it has swapped the two items.
    private bool Order(int lower, int higher)
    {
        var isReversed = IsLess(table[higher], table[lower]);
        if (isReversed)
        {
            Swap(lower, higher);
        }

        return isReversed;
    }

    private void Swap(int a, int b)
    {
        var item = table[a];
        table.Store(a, table[b]);
        table.Store(b, item);
    }

    private bool IsLess(LuaValue left, LuaValue right)
    {
        _context.ChargeNanoseconds(NanosecondsPerComparison);
        if (comparator.Type != LuaValueType.Nil)
        {
            return call.Invoke(comparator, left, right) is [var result, ..] && result.ToBoolean();
        }

        if (LuaConvert.IsNumber(left, out var leftNumber) && LuaConvert.IsNumber(right, out var rightNumber))
        {
            return leftNumber < rightNumber;
        }

        if (left.TryRead<string>(out var leftText) && right.TryRead<string>(out var rightText))
        {
            var common = leftText.AsSpan().CommonPrefixLength(rightText);
            _context.ChargeNanoseconds(common / ComparedCharactersPerNanosecond);
            return leftText.AsSpan(common).SequenceCompareTo(rightText.AsSpan(common)) < 0;
        }

        return Metatables.IsLess(call, left, right);
    }
}
