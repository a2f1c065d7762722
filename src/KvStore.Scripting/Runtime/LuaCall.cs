using System.Runtime.CompilerServices;
using KvStore.Storage;
using Lua;
using Lua.Runtime;

namespace KvStore.Scripting;

/// <summary>One call from Lua to a <see cref="HostFunction"/>: its arguments, results and errors.</summary>
/// <remarks>
/// Argument indexes start at 0. The <c>Get*</c> methods coerce as Lua does, and throw Lua's "bad argument" error if
/// they cannot. A Lua string is a sequence of bytes, and is held as a .NET string with one Latin-1 character per byte.
/// </remarks>
internal readonly struct LuaCall(LuaFunctionExecutionContext frame)
{
    /// <summary>Copying or scanning this many bytes of a string takes about a microsecond.</summary>
    public const int StringBytesPerStep = 1_000;

    /// <summary>The length of the longest string that a script can create.</summary>
    private const int MaxStringBytes = Limits.MaxValueBytes;

    // Calls back into Lua nest on the thread's stack, and a stack overflow would kill the process.
    private const int MaxCallDepth = 200;

    public LuaState State => frame.State;

    /// <summary>The context of the calling script.</summary>
    public ScriptContext Context => ScriptContext.From(frame.State);

    /// <summary>The number of arguments.</summary>
    public int Count => frame.ArgumentCount;

    public ReadOnlySpan<LuaValue> Arguments => frame.Arguments;

    /// <summary>The name of the called function, for error messages.</summary>
    public string FunctionName => State.GetCurrentFrame().Function.Name;

    /// <summary>Returns an argument, or nil if it is absent.</summary>
    public LuaValue this[int index] => index < Count ? frame.Arguments[index] : LuaValue.Nil;

    /// <summary>Unwraps a task from Lua-CSharp. No host function awaits, so it has always completed.</summary>
    public static T GetResult<T>(ValueTask<T> task) =>
        task.IsCompleted ? task.Result : throw new UnreachableException();

    /// <summary>Sets the call's results, and returns their number.</summary>
    public int Return(params ReadOnlySpan<LuaValue> values) => frame.Return(values);

    /// <summary>Returns a newly built string after <see cref="ChargeString"/> has accounted for it.</summary>
    public int ReturnString(string value)
    {
        ChargeString(value.Length);
        return frame.Return(value);
    }

    /// <summary>Enforces the string length limit. Cheap enough to call after every append.</summary>
    public void CheckStringLength(long length)
    {
        if (length > MaxStringBytes)
        {
            throw Error($"resulting string too large: {length} bytes, and the limit is {MaxStringBytes}");
        }
    }

    /// <summary>Enforces the string length limit, and charges the time to build the string. Call it once.</summary>
    public void ChargeString(long length)
    {
        CheckStringLength(length);
        ChargeCopy(length);
        if (length > StringBytesPerStep)
        {
            Context.DeclareString(length);
        }
    }

    /// <summary>Charges the time to examine each character of a string, and returns the string.</summary>
    public string ChargeScan(string text)
    {
        Context.ChargeNanoseconds((long)text.Length * ScriptContext.NanosecondsPerCharacter);
        return text;
    }

    /// <summary>Charges the time to copy a number of bytes.</summary>
    public void ChargeCopy(long length)
    {
        if (length > StringBytesPerStep)
        {
            Context.Charge(length / StringBytesPerStep);
        }
    }

    /// <summary>Calls a Lua function, such as a comparator, and returns its results.</summary>
    public LuaValue[] Invoke(LuaValue function, params ReadOnlySpan<LuaValue> arguments)
    {
        var context = Context;
        if (!function.TryRead<LuaFunction>(out var callee) || callee is not LuaClosure)
        {
            // A host function executes no instructions, so the hook does not see a loop that calls one.
            context.ChargeNanoseconds(ScriptContext.NanosecondsPerValue);
            context.Charge(0);
        }

        ThrowIf(context.CallDepth == MaxCallDepth, "stack overflow");
        context.CallDepth++;
        var top = State.Stack.Count;
        try
        {
            // The caller keeps the arguments alive whatever the function does, so a measurement must find them.
            State.Stack.PushRange(arguments);
            return GetResult(State.CallAsync(function, arguments));
        }
        finally
        {
            CloseUpValues(State, top); // After an error, Lua-CSharp has closed only those of the innermost call.
            State.Stack.PopUntil(top);
            context.CallDepth--;
        }
    }

    /// <summary>Whether an argument is nil or absent.</summary>
    public bool IsNil(int index) => this[index].Type == LuaValueType.Nil;

    public string GetString(int index) => LuaConvert.AsString(this[index]) ?? throw BadArgument(index, "string");

    public string GetString(int index, string defaultValue) => IsNil(index) ? defaultValue : GetString(index);

    public double GetNumber(int index) => AsNumber(index) ?? throw BadArgument(index, "number");

    /// <summary>Returns an argument as a number, or null if it is neither a number nor a numeric string.</summary>
    public double? AsNumber(int index)
    {
        var value = this[index];
        return LuaConvert.AsNumber(value.Type == LuaValueType.String ? ChargeScan(value.Read<string>()) : value);
    }

    /// <summary>Returns a number, converted as by <see cref="LuaConvert.ToInt64"/>.</summary>
    public long GetInt64(int index) => LuaConvert.ToInt64(GetNumber(index));

    /// <summary>Returns <see cref="GetInt64"/> clamped to 32 bits.</summary>
    public int GetInt32(int index) => (int)Math.Clamp(GetInt64(index), int.MinValue, int.MaxValue);

    public int GetInt32(int index, int defaultValue) => IsNil(index) ? defaultValue : GetInt32(index);

    /// <summary>Returns an index into a table. As in Lua, a large number wraps around to its low 32 bits.</summary>
    public int GetTableIndex(int index, int defaultValue) =>
        IsNil(index) ? defaultValue : unchecked((int)GetInt64(index));

    public LuaValue GetFunction(int index) =>
        this[index].Type == LuaValueType.Function ? this[index] : throw BadArgument(index, "function");

    public LuaTable GetTable(int index) =>
        this[index].TryRead<LuaTable>(out var table) ? table : throw BadArgument(index, "table");

    /// <summary>Returns a table that the function is about to modify. Rejects a <see cref="ReadOnlyTable"/>.</summary>
    public LuaTable GetWritableTable(int index)
    {
        var table = GetTable(index);
        return ReadOnlyTable.IsReadOnly(table) ? throw Error(ReadOnlyTable.ErrorMessage) : table;
    }

    /// <summary>Returns an argument that may be nil but must be present.</summary>
    public LuaValue GetAny(int index) =>
        index < Count ? this[index] : throw Error($"bad argument #{index + 1} to '{FunctionName}' (value expected)");

    public LuaRuntimeException BadArgument(int index, string expectedType)
    {
        var actualType = index < Count ? this[index].TypeToString() : "no value";
        return Error($"bad argument #{index + 1} to '{FunctionName}' ({expectedType} expected, got {actualType})");
    }

    /// <summary>Throws an <see cref="Error"/> if a condition is true.</summary>
    public void ThrowIf(bool condition, string message)
    {
        if (condition)
        {
            throw Error(message);
        }
    }

    /// <summary>Creates a Lua error, which the script can catch with <c>pcall</c>.</summary>
    public LuaRuntimeException Error(string message) => new(State, message);

    [UnsafeAccessor(UnsafeAccessorKind.Method)]
    private static extern void CloseUpValues(LuaState state, int frameBase);
}
