using Lua;

namespace KvStore.Scripting;

/// <summary>Creates Lua functions, tables and libraries from C# values.</summary>
internal static class LuaFactory
{
    /// <param name="name">The name that error messages use for the function.</param>
    public static LuaFunction CreateFunction(string name, HostFunction body) => new(name, WithCharge(body));

    /// <summary>
    /// Adapts a host function to the interpreter. Every one passes through here, so that the script is charged for the
    /// time and the memory of each call even if the function itself charges nothing.
    /// </summary>
    public static Func<LuaFunctionExecutionContext, CancellationToken, ValueTask<int>> WithCharge(HostFunction body) =>
        (frame, _) =>
        {
            var context = ScriptContext.Current;
            var resultCount = body(new LuaCall(frame, context));
            context.ChargeIfDue();
            return new ValueTask<int>(resultCount);
        };

    /// <summary>Creates functions as named members of a library.</summary>
    public static (LuaValue Name, LuaValue Value)[] CreateFunctions(
        params (string Name, HostFunction Body)[] functions) =>
        Array.ConvertAll(functions, entry => ((LuaValue)entry.Name, (LuaValue)CreateFunction(entry.Name, entry.Body)));

    /// <summary>Creates a read-only table that all scripts can share.</summary>
    public static LuaTable CreateLibrary((LuaValue Name, LuaValue Value)[] members) =>
        new() { Metatable = ReadOnlyTable.CreateMetatable(CreateTable(members)) };

    public static LuaTable CreateTable(IEnumerable<(LuaValue Key, LuaValue Value)> pairs)
    {
        var table = new LuaTable(0, 0);
        foreach (var (key, value) in pairs)
        {
            table[key] = value;
        }

        return table;
    }

    /// <summary>Creates a table with the items at the indexes 1 to n.</summary>
    public static LuaTable CreateArray(IEnumerable<LuaValue> items) =>
        CreateTable(items.Select((item, i) => ((LuaValue)(i + 1), item)));
}
