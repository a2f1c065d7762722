using System.Numerics;
using System.Runtime.CompilerServices;
using Lua;

namespace KvStore.Scripting;

/// <summary>Charges a script for the growth of a table before Lua-CSharp allocates it.</summary>
/// <remarks>
/// The array part of a table doubles for an index just past its end, however few items it has. So the number of
/// instructions that a script has executed says nothing about the size of its tables. It also takes over the items that
/// follow that index in the hash part without a gap, and does so even for its own last index. The hash part doubles
/// only when it is full, which the script has paid for, so it is charged afterwards.
/// </remarks>
internal static class TableGrowth
{
    /// <summary>
    /// The highest index that an instruction sets unchecked. Every instruction between two charges could then allocate
    /// an array of 48 KiB. Any more is for items from the hash part, and is less than the script has paid for those.
    /// </summary>
    public const int MaxSmallIndex = 1 << 10;

    private const int MinArrayLength = 8;

    // Beyond either limit, Lua-CSharp puts an index into the hash part.
    private const int MaxArrayLength = 1 << 24;
    private const int MaxDistance = 1 << 12;

    /// <summary>Sets a field without metamethods. The key must be neither nil nor NaN.</summary>
    /// <exception cref="OperationCanceledException">The script has no room for the larger table.</exception>
    public static void Store(this LuaTable table, in LuaValue key, in LuaValue value)
    {
        // Like the instruction, this changes an existing field in place. The indexer could move items to the array
        // part, and a traversal would then miss them.
        ref var slot = ref LuaInternals.FindValue(table, key);
        if (!Unsafe.IsNullRef(ref slot) && slot.Type != LuaValueType.Nil)
        {
            slot = value;
            return;
        }

        Reserve(table, key);
        table[key] = value;
    }

    /// <summary>Charges the larger array part that a table needs for a key, if any.</summary>
    /// <inheritdoc cref="Store" path="/exception"/>
    public static void Reserve(LuaTable table, in LuaValue key)
    {
        var length = table.GetArraySpan().Length;
        if (!LuaConvert.IsNumber(key, out var index) || !CanExtendArray(length, index) || table.ContainsKey(key))
        {
            return;
        }

        var context = ScriptContext.Current;
        var lastIndex = (int)index;
        while (lastIndex < MaxArrayLength && table.ContainsKey(lastIndex + 1))
        {
            context.ChargeNanoseconds(ScriptContext.NanosecondsPerValue);
            lastIndex++;
        }

        if (lastIndex > length)
        {
            context.Reserve(BitOperations.RoundUpToPowerOf2((uint)lastIndex) * HeapTracer.ValueBytes);
        }
    }

    private static bool CanExtendArray(int length, double index) =>
        index >= Math.Max(length, 1)
        && index <= Math.Max(length + Math.Min(length, MaxDistance), MinArrayLength)
        && index < MaxArrayLength
        && double.IsInteger(index);
}
