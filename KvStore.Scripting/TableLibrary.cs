using System.Runtime.ExceptionServices;
using Lua;

namespace KvStore.Scripting;

/// <summary>Lua's <c>table</c>.</summary>
internal static class TableLibrary
{
    /// <summary>How long a text is, or a table: <c>#a</c>.</summary>
    public static readonly LuaFunction Length = LuaCall.CreateFunction("length", static call => call.Return(
        call[0].TryRead<LuaTable>(out var table) ? LengthOf(table)
        : call[0].Type == LuaValueType.String ? call[0].Read<string>().Length
        : throw call.Error($"attempt to get length of a {call[0].TypeToString()} value")));

    public static readonly (LuaValue Name, LuaValue Value)[] Members = LuaCall.CreateFunctions(
        ("concat", Concat),
        ("foreach", static call => ForEach(call, call.GetTable(0).Select(static pair => (pair.Key, pair.Value)))),
        ("foreachi", static call => ForEach(
            call,
            Enumerable.Range(1, LengthOf(call, call.GetTable(0))).Select(i => ((LuaValue)i, call.GetTable(0)[i])))),
        ("getn", static call => call.Return(LengthOf(call.GetTable(0)))),
        ("insert", Insert),
        ("maxn", MaxN),
        ("remove", Remove),
        ("sort", Sort));

    /// <summary>
    /// The last place of a table that holds something; where some are empty, perhaps the last one before these.
    /// </summary>
    public static int LengthOf(LuaTable table)
    {
        var array = table.GetArraySpan();
        var full = 0;
        var empty = array.Length;
        if (empty == 0 || array[^1].Type != LuaValueType.Nil)
        {
            full = empty;
            empty = empty + 1;
            while (table.HashMapCount > 0 && table[empty].Type != LuaValueType.Nil)
            {
                full = empty;
                empty = 2 * empty;
            }
        }

        while (empty - full > 1)
        {
            var middle = (full + empty) / 2;
            (full, empty) = table[middle].Type == LuaValueType.Nil ? (full, middle) : (middle, empty);
        }

        return full;
    }

    // Whatever goes through a table takes as long as it is.
    private static int LengthOf(LuaCall call, LuaTable table)
    {
        var length = LengthOf(table);
        call.ScriptRun.Charge(length / 1_000);
        return length;
    }

    private static int Concat(LuaCall call)
    {
        var table = call.GetTable(0);
        var between = call.GetString(1, "");
        var result = new StringBuilder();
        var first = call.Place(2, 1);
        var last = call.Place(3, LengthOf(call, table));
        for (long i = first; i <= last; i++)
        {
            result.Append(LuaCall.TextOf(table[i])
                ?? throw call.Error($"invalid value ({table[i].TypeToString()}) at index {i} in table for 'concat'"));
            result.Append(i < last ? between : "");
            call.CheckGrowing(result.Length);
        }

        return call.ReturnText(result.ToString());
    }

    private static int Insert(LuaCall call)
    {
        var table = call.OwnTable(0);
        if (call.Count == 2)
        {
            table[LengthOf(table) + 1] = call[1];
            return call.Return();
        }

        var length = LengthOf(call, table);
        var at = call.GetInt32(1);
        table.Insert(
            at >= 1 && at <= length + 1 ? at : throw call.Error("bad argument #2 to 'insert' (position out of bounds)"),
            call[2]);
        return call.Return();
    }

    private static int Remove(LuaCall call)
    {
        var table = call.OwnTable(0);
        var length = LengthOf(table);
        var at = call.Place(1, length);
        if (at < 1 || at > length)
        {
            return call.Return();
        }

        var removed = table[at];
        if (at == length)
        {
            table[at] = LuaValue.Nil;
        }
        else
        {
            LengthOf(call, table);
            table.RemoveAt(at);
        }

        return call.Return(removed);
    }

    private static void CheckFunction(LuaCall call, bool isOptional = false)
    {
        if (call[1].Type != LuaValueType.Function && !(isOptional && call[1].Type == LuaValueType.Nil))
        {
            throw call.BadArgument(1, "function");
        }
    }

    // Ends with the first thing that the function returns.
    private static int ForEach(LuaCall call, IEnumerable<(LuaValue Key, LuaValue Value)> pairs)
    {
        CheckFunction(call);
        var result = pairs.Select(pair => call.Invoke(call[1], pair.Key, pair.Value).FirstOrDefault())
            .FirstOrDefault(static result => result.Type != LuaValueType.Nil);
        return call.Return(result);
    }

    private static int MaxN(LuaCall call) =>
        call.Return(call
            .GetTable(0)
            .Select(static pair => LuaCall.IsNumber(pair.Key, out var index) ? index : 0)
            .Append(0)
            .Max());

    private static int Sort(LuaCall call)
    {
        var table = call.OwnTable(0);
        var isLess = call[1];
        CheckFunction(call, isOptional: true);
        var items = Enumerable.Range(1, LengthOf(call, table)).Select(i => table[i]).ToArray();
        call.ScriptRun.Charge(items.Length / 50);
        try
        {
            Array.Sort(items, (a, b) => IsLess(a, b) ? -1 : IsLess(b, a) ? 1 : 0);
        }
        catch (InvalidOperationException e)
        {
            ExceptionDispatchInfo.Throw(e.InnerException ?? call.Error("invalid order function for sorting"));
        }

        for (var i = 0; i < items.Length; i++)
        {
            table[i + 1] = items[i];
        }

        return call.Return();

        bool IsLess(LuaValue a, LuaValue b) =>
            isLess.Type != LuaValueType.Nil ? call.Invoke(isLess, a, b) is [var is1, ..] && is1.ToBoolean()
                : LuaCall.IsNumber(a, out var number) && LuaCall.IsNumber(b, out var other) ? number < other
                : a.TryRead<string>(out var text) && b.TryRead<string>(out var second)
                    ? string.CompareOrdinal(text, second) < 0
                : throw call.Error($"attempt to compare {a.TypeToString()} with {b.TypeToString()}");
    }
}
