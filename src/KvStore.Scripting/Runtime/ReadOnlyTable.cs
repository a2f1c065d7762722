using Lua;

namespace KvStore.Scripting;

/// <summary>
/// Protects the tables that all scripts share. A script sees only a proxy table, whose metatable forwards reads to the
/// real content and rejects new keys.
/// </summary>
internal static class ReadOnlyTable
{
    public const string ErrorMessage = "Attempt to modify a readonly table";

    private static readonly LuaFunction RejectWrite =
        new OperatorFunction("newindex", static call => throw call.Error(ErrorMessage));

    // getmetatable returns this empty, read-only table, so that a script cannot reach the real metatable.
    private static readonly LuaTable DecoyMetatable = new(0, 0)
    {
        Metatable = new(0, 2) { ["__newindex"] = RejectWrite, ["__metatable"] = false },
    };

    /// <summary>Creates the metatable for a proxy.</summary>
    /// <param name="index">The table with the real content, or a function that handles reads.</param>
    public static LuaTable CreateMetatable(LuaValue index) =>
        new(0, 3) { ["__index"] = index, ["__newindex"] = RejectWrite, ["__metatable"] = DecoyMetatable };

    public static bool IsReadOnly(LuaTable table) =>
        Metatables.Find(table, "__newindex") == RejectWrite;
}
