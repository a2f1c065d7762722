using Lua;

namespace KvStore.Scripting;

/// <summary>Lua's <c>table</c> library.</summary>
internal static class TableLibrary
{
    // The items that can be traversed in one step of the script's budget, which is about a microsecond.
    private const int TraversedItemsPerStep = 1_000;

    public static readonly (LuaValue Name, LuaValue Value)[] Members = LuaFactory.CreateFunctions(
        ("concat", Concat),
        ("foreach", static call => ForEach(call, GetPairs(call.GetTable(0)))),
        ("foreachi", ForEachIndex),
        ("getn", static call => call.Return(LuaOperators.GetLength(call.GetTable(0)))),
        ("insert", Insert),
        ("maxn", MaxN),
        ("remove", Remove),
        ("sort", TableSorter.Sort));

    private static void ChargeTraversal(LuaCall call, int length) =>
        call.Context.Charge(length / TraversedItemsPerStep);

    private static int Concat(LuaCall call)
    {
        var separator = call.GetString(1, "");
        var table = call.GetTable(0);
        var first = call.GetWrappedInt32(2, 1);
        var length = LuaOperators.GetLength(table);
        var last = call.GetWrappedInt32(3, length);

        var result = new StringBuilder();
        var context = call.Context;
        for (long i = first; i <= last; i++)
        {
            context.ChargeNanoseconds(ScriptContext.NanosecondsPerValue);
            var item = LuaConvert.AsString(table[i])
                ?? throw call.Error(
                    $"invalid value ({LuaConvert.GetTypeName(table[i])}) at index {i} in table for 'concat'");
            call.Append(result, item);
            call.Append(result, i < last ? separator : "");
        }

        return call.Return(call.CreateString(result));
    }

    private static int Insert(LuaCall call)
    {
        var table = call.GetWritableTable(0);
        var length = LuaOperators.GetLength(table);
        if (call.Count == 2)
        {
            table.Store(length + 1, call[1]);
            return call.Return();
        }

        // Lua 5.1 accepts any position.
        call.ThrowIf(call.Count != 3, "wrong number of arguments to 'insert'");
        var index = call.GetWrappedInt32(1);
        if (index <= length)
        {
            table.Store(length + 1, table[length]); // Extends the array part if it is full.
            MoveItems(call, table, from: index, to: index + 1, count: (long)length - index);
        }

        table.Store(index, call[2]);
        return call.Return();
    }

    private static int Remove(LuaCall call)
    {
        var table = call.GetWritableTable(0);
        var length = LuaOperators.GetLength(table);
        var index = call.GetWrappedInt32(1, length);
        if (index < 1 || index > length)
        {
            return call.Return();
        }

        var removed = table[index];
        MoveItems(call, table, from: index + 1, to: index, count: length - index);
        table.Store(length, LuaValue.Nil);
        return call.Return(removed);
    }

    /// <summary>Copies consecutive items to a range that may overlap them, wherever the table stores them.</summary>
    private static void MoveItems(LuaCall call, LuaTable table, int from, int to, long count)
    {
        if (count == 0)
        {
            return;
        }

        var array = table.GetArraySpan();
        if (from > 0 && Math.Max(from, to) - 1 + count <= array.Length)
        {
            ChargeTraversal(call, (int)count);
            array.Slice(from - 1, (int)count).CopyTo(array[(to - 1)..]);
            return;
        }

        // Some items are in the hash part. With holes, their number can far exceed the table's size.
        var context = call.Context;
        for (var i = 0L; i < count; i++)
        {
            context.ChargeNanoseconds(ScriptContext.NanosecondsPerValue);
            var offset = to < from ? i : count - 1 - i;
            var item = table[from + offset];
            if (item.Type != LuaValueType.Nil || table.TryGetValue(to + offset, out _))
            {
                table.Store(to + offset, item); // Even a nil would take a slot.
            }
        }
    }

    // Unlike the table's enumerator, this allows the table to change.
    private static IEnumerable<(LuaValue Key, LuaValue Value)> GetPairs(LuaTable table)
    {
        for (var key = LuaValue.Nil; table.TryGetNext(key, out var pair); key = pair.Key)
        {
            yield return (pair.Key, pair.Value);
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

        return call.Return();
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
}
