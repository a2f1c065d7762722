using System.Runtime.ExceptionServices;
using Lua;

namespace KvStore.Scripting;

/// <summary>Lua's <c>table</c> library.</summary>
internal static class TableLibrary
{
    // The items that can be traversed in one step of the script's budget, which is about a microsecond.
    private const int TraversedItemsPerStep = 1_000;
    private const int NanosecondsPerComparison = 10;
    private const int ComparedCharactersPerNanosecond = 8;

    public static readonly (LuaValue Name, LuaValue Value)[] Members = LuaFactory.CreateFunctions(
        ("concat", Concat),
        ("foreach", static call => ForEach(call, call.GetTable(0).Select(static pair => (pair.Key, pair.Value)))),
        ("foreachi", ForEachIndex),
        ("getn", static call => call.Return(LuaOperators.GetLength(call.GetTable(0)))),
        ("insert", Insert),
        ("maxn", MaxN),
        ("remove", Remove),
        ("sort", Sort));

    private static void ChargeTraversal(LuaCall call, int length) =>
        call.Context.Charge(length / TraversedItemsPerStep);

    private static int Concat(LuaCall call)
    {
        var table = call.GetTable(0);
        var separator = call.GetString(1, "");
        var first = call.GetTableIndex(2, 1);
        var length = LuaOperators.GetLength(table);
        var last = call.GetTableIndex(3, length);

        var result = new StringBuilder();
        var context = call.Context;
        for (long i = first; i <= last; i++)
        {
            context.ChargeNanoseconds(ScriptContext.NanosecondsPerValue);
            var item = LuaConvert.AsString(table[i])
                ?? throw call.Error($"invalid value ({table[i].TypeToString()}) at index {i} in table for 'concat'");
            result.Append(item).Append(i < last ? separator : "");
            call.CheckStringLength(result.Length);
        }

        return call.ReturnString(result.ToString());
    }

    private static int Insert(LuaCall call)
    {
        var table = call.GetWritableTable(0);
        var length = LuaOperators.GetLength(table);
        if (call.Count == 2)
        {
            table[length + 1] = call[1];
            return call.Return();
        }

        var index = call.GetInt32(1);
        call.ThrowIf(index < 1 || index > length + 1, "bad argument #2 to 'insert' (position out of bounds)");
        if (index <= length)
        {
            table[length + 1] = table[length]; // Extends the array part if it is full.
            MoveItems(call, table, from: index, to: index + 1, count: length - index);
        }

        table[index] = call[2];
        return call.Return();
    }

    private static int Remove(LuaCall call)
    {
        var table = call.GetWritableTable(0);
        var length = LuaOperators.GetLength(table);
        var index = call.GetTableIndex(1, length);
        if (index < 1 || index > length)
        {
            return call.Return();
        }

        var removed = table[index];
        MoveItems(call, table, from: index + 1, to: index, count: length - index);
        table[length] = LuaValue.Nil;
        return call.Return(removed);
    }

    /// <summary>Copies consecutive items to a range that may overlap them, wherever the table stores them.</summary>
    private static void MoveItems(LuaCall call, LuaTable table, int from, int to, int count)
    {
        if (count == 0)
        {
            return;
        }

        var array = table.GetArraySpan();
        if (Math.Max(from, to) - 1 + count <= array.Length)
        {
            ChargeTraversal(call, count);
            array.Slice(from - 1, count).CopyTo(array[(to - 1)..]);
            return;
        }

        // Some items are in the hash part. With holes, their number can far exceed the table's size.
        var context = call.Context;
        for (var i = 0; i < count; i++)
        {
            context.ChargeNanoseconds(ScriptContext.NanosecondsPerValue);
            var offset = to < from ? i : count - 1 - i;
            table[to + offset] = table[from + offset];
        }
    }

    private static int ForEachIndex(LuaCall call)
    {
        var table = call.GetTable(0);
        var length = LuaOperators.GetLength(table);
        ChargeTraversal(call, length);
        return ForEach(call, Enumerable.Range(1, length).Select(i => ((LuaValue)i, table[i])));
    }

    /// <summary>Calls the function for each pair, and stops at the first result that is not nil.</summary>
    private static int ForEach(LuaCall call, IEnumerable<(LuaValue Key, LuaValue Value)> pairs)
    {
        var function = call.GetFunction(1);
        foreach (var (key, value) in pairs)
        {
            var result = call.Invoke(function, key, value).FirstOrDefault();
            if (result.Type != LuaValueType.Nil)
            {
                return call.Return(result);
            }
        }

        return call.Return(LuaValue.Nil);
    }

    private static int MaxN(LuaCall call)
    {
        var max = 0.0;
        foreach (var (key, _) in call.GetTable(0))
        {
            if (LuaConvert.IsNumber(key, out var index) && index > max)
            {
                max = index;
            }
        }

        return call.Return(max);
    }

    private static int Sort(LuaCall call)
    {
        var table = call.GetWritableTable(0);
        var comparator = call.IsNil(1) ? LuaValue.Nil : call.GetFunction(1);
        var length = LuaOperators.GetLength(table);

        // The length of a table with holes can far exceed its size, so the list grows while it is being charged for.
        var items = new List<LuaValue>();
        var context = call.Context;
        using var root = context.Hold(items);
        for (var i = 1; i <= length; i++)
        {
            context.ChargeNanoseconds(ScriptContext.NanosecondsPerValue);
            items.Add(table[i]);
        }

        try
        {
            items.Sort(comparator.Type == LuaValueType.Nil
                ? (a, b) => Compare(call, context, a, b)
                : (a, b) => CompareWith(call, comparator, a, b));
        }
        catch (InvalidOperationException e)
        {
            // Sort wraps whatever the comparison throws.
            ExceptionDispatchInfo.Throw(e.InnerException ?? call.Error("invalid order function for sorting"));
        }

        for (var i = 0; i < items.Count; i++)
        {
            table[i + 1] = items[i];
        }

        return call.Return();
    }

    private static int CompareWith(LuaCall call, LuaValue comparator, LuaValue a, LuaValue b)
    {
        if (IsLess(a, b))
        {
            return -1;
        }

        return IsLess(b, a) ? 1 : 0;

        bool IsLess(LuaValue left, LuaValue right) =>
            call.Invoke(comparator, left, right) is [var result, ..] && result.ToBoolean();
    }

    private static int Compare(LuaCall call, ScriptContext context, LuaValue left, LuaValue right)
    {
        context.ChargeNanoseconds(NanosecondsPerComparison);
        if (LuaConvert.IsNumber(left, out var leftNumber) && LuaConvert.IsNumber(right, out var rightNumber))
        {
            // NaN is neither less nor greater than any number.
            return (leftNumber > rightNumber ? 1 : 0) - (leftNumber < rightNumber ? 1 : 0);
        }

        if (left.TryRead<string>(out var leftText) && right.TryRead<string>(out var rightText))
        {
            var common = leftText.AsSpan().CommonPrefixLength(rightText);
            context.ChargeNanoseconds(common / ComparedCharactersPerNanosecond);
            return leftText.AsSpan(common).SequenceCompareTo(rightText.AsSpan(common));
        }

        throw call.Error($"attempt to compare {left.TypeToString()} with {right.TypeToString()}");
    }
}
