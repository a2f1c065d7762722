using System.Numerics;
using Lua;

namespace KvStore.Scripting;

/// <summary>Charges a script for the growth of a table before Lua-CSharp allocates it.</summary>
/// <remarks>
/// The array part of a table doubles for an index just past its end, however few items it has. So the number of
/// instructions that a script has executed says nothing about the size of its tables. The hash part doubles only when
/// it is full, which the script has paid for, so it is charged afterwards.
/// </remarks>
internal static class TableGrowth
{
    /// <summary>
    /// The highest index that an instruction sets unchecked. Such an array has 24 KiB, and every instruction between
    /// two charges could allocate one.
    /// </summary>
    public const int MaxSmallIndex = 1 << 10;

    // Beyond either limit, Lua-CSharp puts an index into the hash part.
    private const int MaxArrayLength = 1 << 24;
    private const int MaxDistance = 1 << 12;

    /// <summary>Sets a field without metamethods. The key must be neither nil nor NaN.</summary>
    /// <exception cref="OperationCanceledException">The script has no room for the larger table.</exception>
    public static void Store(this LuaTable table, in LuaValue key, in LuaValue value)
    {
        Reserve(table, key);
        table[key] = value;
    }

    /// <summary>Charges the larger array part that a table needs for a key, if any.</summary>
    /// <inheritdoc cref="Store" path="/exception"/>
    public static void Reserve(LuaTable table, in LuaValue key)
    {
        var length = table.GetArraySpan().Length;
        if (LuaConvert.IsNumber(key, out var index)
            && index > length
            && index <= length + Math.Min(length, MaxDistance)
            && index < MaxArrayLength
            && double.IsInteger(index))
        {
            ScriptContext.Current.Reserve(BitOperations.RoundUpToPowerOf2((uint)index) * HeapTracer.ValueBytes);
        }
    }
}
