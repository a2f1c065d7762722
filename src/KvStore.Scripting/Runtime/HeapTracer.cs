using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using Lua;
using Lua.Runtime;

namespace KvStore.Scripting;

/// <summary>Estimates the size of all that a running script can reach.</summary>
internal sealed class HeapTracer
{
    // The sizes of Lua-CSharp's objects on a 64-bit runtime, rounded up.
    public const int ValueBytes = 24;
    public const int InstructionBytes = 8;
    private const int StringBytes = 24;
    private const int TableBytes = 128;
    private const int AdapterBytes = 120;
    private const int HashSlotBytes = 56;
    private const int FunctionBytes = 200;
    private const int UpValueBytes = 64;

    // A shorter string is remembered only for a while, which is cheaper, and may then count again.
    private const int MinSharedStringLength = 64;

    private readonly HashSet<object> _seen = new(ReferenceEqualityComparer.Instance);
    private readonly string?[] _recentStrings = new string?[1 << 10];
    private readonly Stack<object> _pending = new();
    private long _bytes;

    /// <summary>Returns the size in bytes of what a state's stack and further objects refer to.</summary>
    /// <param name="roots">See <see cref="ScriptMemory.HostRoots"/>.</param>
    public static long Measure(LuaState state, IEnumerable<object> roots)
    {
        var tracer = new HeapTracer();
        tracer.AddValues(state.Stack.GetBuffer());
        foreach (var frame in state.GetCallStackFrames())
        {
            tracer.Add(frame.Function);
        }

        foreach (var root in roots)
        {
            tracer.Add(root);
        }

        while (tracer._pending.TryPop(out var next))
        {
            tracer.Trace(next);
        }

        return tracer._bytes;
    }

    private void Add(object? reachable)
    {
        if (reachable is string text)
        {
            var isCounted = text.Length < MinSharedStringLength ? TryAddRecent(text) : _seen.Add(text);
            _bytes += isCounted ? StringBytes + ((long)text.Length * sizeof(char)) : 0;
        }
        else if (reachable is not null && _seen.Add(reachable))
        {
            _pending.Push(reachable);
        }
    }

    private bool TryAddRecent(string text)
    {
        ref var recent = ref _recentStrings[RuntimeHelpers.GetHashCode(text) & (_recentStrings.Length - 1)];
        var isNew = !ReferenceEquals(recent, text);
        recent = text;
        return isNew;
    }

    private void AddValue(in LuaValue value) => Add(value.Type switch
    {
        LuaValueType.String => value.Read<string>(),
        LuaValueType.Table => value.Read<LuaTable>(),
        LuaValueType.Function => value.Read<LuaFunction>(),
        _ => null,
    });

    private void AddValues(ReadOnlySpan<LuaValue> values)
    {
        _bytes += (long)values.Length * ValueBytes;
        foreach (ref readonly var value in values)
        {
            AddValue(value);
        }
    }

    private void Trace(object reachable)
    {
        switch (reachable)
        {
            case LuaTable table:
                TraceTable(table);
                break;
            case LuaClosure closure:
                _bytes += FunctionBytes + (closure.UpValues.Length * UpValueBytes);
                Add(closure.Proto);
                foreach (var upValue in closure.UpValues)
                {
                    AddValue(upValue.GetValue());
                }

                break;
            case HostClosure closure:
                _bytes += FunctionBytes;
                AddValues(closure.Captured);
                break;
            case Prototype code:
                _bytes += FunctionBytes + ((long)code.Code.Length * InstructionBytes);
                AddValues(code.Constants);
                Add(code.ChunkName);
                foreach (var local in code.LocalVariables)
                {
                    Add(local.Name);
                }

                foreach (var upValue in code.UpValues)
                {
                    Add(upValue.Name);
                }

                _bytes += (long)(code.LocalVariables.Length + code.UpValues.Length) * ValueBytes;
                foreach (var child in code.ChildPrototypes)
                {
                    Add(child);
                }

                break;
            case List<LuaValue> list:
                AddValues(CollectionsMarshal.AsSpan(list));
                break;
            case StringBuilder builder:
                _bytes += (long)builder.Capacity * sizeof(char);
                break;
        }
    }

    private void TraceTable(LuaTable table)
    {
        _bytes += TableBytes + (table.Metatable is null ? 0 : AdapterBytes);
        Add(Metatables.Get(table));
        AddValues(table.GetArraySpan());
        if (LuaInternals.GetHashSlots(table, out var nilFieldCount) is not { } slots)
        {
            return;
        }

        // Lua-CSharp keeps the slot and the key of a field that has been set to nil.
        _bytes += (long)slots.Length * HashSlotBytes;
        var length = table.GetArraySpan().Length;
        foreach (var (key, value) in table)
        {
            if (!(LuaConvert.IsNumber(key, out var index) && double.IsInteger(index) && index > 0 && index <= length))
            {
                AddValue(key);
                AddValue(value);
                nilFieldCount--;
            }
        }

        for (var i = 0; nilFieldCount > 0 && i < slots.Length; i++)
        {
            Add(LuaInternals.GetKeyObject(slots, i));
        }
    }
}
