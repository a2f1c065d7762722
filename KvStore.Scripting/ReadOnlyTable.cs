using Lua;

namespace KvStore.Scripting;

/// <summary>
/// Tables that all scripts share, and none can change: they are empty, and show what another table holds.
/// </summary>
internal static class ReadOnlyTable
{
    public const string Refusal = "Attempt to modify a readonly table";

    private static readonly LuaFunction Refuse =
        LuaCall.CreateFunction("newindex", static call => throw call.Error(Refusal));

    // What scripts take for the metatable: no more theirs to change.
    private static readonly LuaTable Shown =
        new(0, 0) { Metatable = new(0, 2) { ["__newindex"] = Refuse, ["__metatable"] = false } };

    /// <summary>Has a table show what another one holds, and refuse new members.</summary>
    public static LuaTable MetatableFor(LuaValue content) =>
        new(0, 3) { ["__index"] = content, ["__newindex"] = Refuse, ["__metatable"] = Shown };

    public static bool IsOne(LuaTable table) => table.Metatable is { } metatable && metatable["__newindex"] == Refuse;
}
