using System.Reflection;
using System.Runtime.CompilerServices;
using Lua;

namespace KvStore.Scripting;

/// <summary>The private members of Lua-CSharp that this project uses, and for which its version is pinned.</summary>
internal static class LuaInternals
{
    private const BindingFlags StaticField = BindingFlags.Static | BindingFlags.NonPublic;

    private static readonly FieldInfo HashPartField = FindField(typeof(LuaTable), "dictionary");
    private static readonly FieldInfo SlotsField = FindField(HashPartField.FieldType, "_entries");
    private static readonly FieldInfo UsedSlotsField = FindField(HashPartField.FieldType, "_count");
    private static readonly FieldInfo FreedSlotsField = FindField(HashPartField.FieldType, "_freeCount");
    private static readonly FieldInfo KeyField = FindField(SlotsField.FieldType.GetElementType()!, "keyObject");

    /// <summary>Returns the slots for all but a table's array items, or null if it has never had one.</summary>
    /// <param name="usedCount">The number of slots that have a key, even if its value is nil.</param>
    public static Array? GetHashSlots(LuaTable table, out int usedCount)
    {
        var hashPart = HashPartField.GetValue(table);

        // An item that moves to the array part frees its slot.
        usedCount = (int)UsedSlotsField.GetValue(hashPart)! - (int)FreedSlotsField.GetValue(hashPart)!;
        return (Array?)SlotsField.GetValue(hashPart);
    }

    /// <summary>Returns the key in one of the <see cref="GetHashSlots"/>, or null if that is not an object.</summary>
    public static object? GetKeyObject(Array slots, int index) => KeyField.GetValue(slots.GetValue(index));

    /// <summary>Makes a table use the fields of another. Neither may set a field afterwards.</summary>
    public static void ShareFields(LuaTable source, LuaTable target) =>
        HashPartField.SetValue(target, HashPartField.GetValue(source));

    /// <summary>Returns where a table keeps the value of a key, or a null reference. The key must not be nil.</summary>
    [UnsafeAccessor(UnsafeAccessorKind.Method)]
    public static extern ref LuaValue FindValue(LuaTable table, LuaValue key);

    /// <summary>Reads a table. <c>TryRead</c> is generic, and compares types when it runs.</summary>
    [UnsafeAccessor(UnsafeAccessorKind.Method)]
    public static extern bool TryReadTable(this ref LuaValue value, out LuaTable table);

    /// <summary>Reads a value whose type is number, faster than <c>TryRead</c> does.</summary>
    [UnsafeAccessor(UnsafeAccessorKind.Method)]
    public static extern bool TryReadNumber(this ref LuaValue value, out double number);

    /// <summary>Ends the sharing of the stack's registers, from an index on, with closures.</summary>
    [UnsafeAccessor(UnsafeAccessorKind.Method)]
    public static extern void CloseUpValues(LuaState state, int frameBase);

    /// <summary>
    /// Keeps Lua-CSharp from reusing its objects. A pooled call context holds on to its last function, and the
    /// compiler's objects to their largest buffers, and no client is charged for either. Call it before it is used.
    /// </summary>
    public static void DisablePools()
    {
        FieldInfo?[] poolFields =
        [
            Type.GetType("Lua.Runtime.LuaVirtualMachine+VirtualMachineExecutionContext, Lua")!
                .GetField("pool", StaticField),
            Type.GetType("Lua.CodeAnalysis.Compilation.Parser, Lua")!.GetField("pool", StaticField),
            Type.GetType("Lua.CodeAnalysis.Compilation.Function, Lua")!.GetField("pool", StaticField),
            Type.GetType("Lua.CodeAnalysis.Compilation.PrototypeBuilder, Lua")!.GetField("pool", StaticField),
        ];
        foreach (var field in poolFields)
        {
            var pool = field!.GetValue(obj: null);
            FindField(field.FieldType, "size").SetValue(pool, int.MaxValue); // It takes itself for full.
            field.SetValue(obj: null, pool);
        }
    }

    private static FieldInfo FindField(Type type, string name) =>
        type.GetField(name, BindingFlags.Instance | BindingFlags.Public | BindingFlags.NonPublic)
        ?? throw new MissingFieldException(type.Name, name);
}
