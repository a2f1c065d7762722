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
internal readonly struct LuaCall(LuaFunctionExecutionContext frame, ScriptContext context)
{
    /// <summary>Copying or scanning this many bytes of a string takes about a microsecond.</summary>
    public const int StringBytesPerStep = 1_000;

    /// <summary>The length of the longest string that a script can create.</summary>
    private const int MaxStringBytes = Limits.MaxValueBytes;

    // Calls back into Lua nest on the thread's stack, and a stack overflow would kill the process. Lua 5.1 allows
    // 200, but does not count the calls of a table that has __call.
    private const int MaxCallDepth = 1_000;

    public LuaState State => frame.State;

    /// <summary>The context of the calling script.</summary>
    public ScriptContext Context => context;

    /// <summary>The number of arguments.</summary>
    public int Count => frame.ArgumentCount;

    public ReadOnlySpan<LuaValue> Arguments => frame.Arguments;

    /// <summary>The name that the called function has in its library.</summary>
    public string FunctionName => State.GetCurrentFrame().Function.Name;

    /// <summary>Whether the call is a statement of its own, so that nothing can use its results.</summary>
    public bool AreResultsUnused => State.GetCallStackFrames() is [.., { Function: LuaClosure caller }, var callee]
        && caller.Proto.Code[callee.CallerInstructionIndex] is { OpCode: OpCode.Call, C: 1 };

    private CallSite? Caller => CallSite.Find(State.GetCallStackFrames(), level: 1);

    /// <summary>Returns an argument, or nil if it is absent.</summary>
    public LuaValue this[int index] => index < Count ? frame.Arguments[index] : LuaValue.Nil;

    /// <summary>Unwraps a task from Lua-CSharp. No host function awaits, so it has always completed.</summary>
    public static T GetResult<T>(ValueTask<T> task) =>
        task.IsCompleted ? task.Result : throw new UnreachableException();

    /// <summary>Sets the call's results, and returns their number.</summary>
    public int Return(params ReadOnlySpan<LuaValue> values) => frame.Return(values);

    /// <summary>Sets the call's only result, and returns 1.</summary>
    public int Return(LuaValue value) => frame.Return(value);

    /// <summary>Sets the call's two results, and returns 2.</summary>
    public int Return(LuaValue first, LuaValue second) => frame.Return(first, second);

    /// <summary>Copies text into a string after <see cref="ChargeString"/> has accounted for it.</summary>
    public string CreateString(ReadOnlySpan<char> text)
    {
        ChargeString(text.Length);
        return text.ToString();
    }

    /// <inheritdoc cref="CreateString(ReadOnlySpan{char})"/>
    public string CreateString(StringBuilder text)
    {
        ChargeString(text.Length);
        return text.ToString();
    }

    /// <summary>Appends text of any length to a string that is being built, within the script's limits.</summary>
    public void Append(StringBuilder output, ReadOnlySpan<char> text)
    {
        CheckStringLength((long)output.Length + text.Length);
        ChargeCopy(text.Length);
        output.Append(text);
    }

    /// <summary>Enforces the string length limit. Cheap enough to call after every append.</summary>
    public void CheckStringLength(long length)
    {
        if (length > MaxStringBytes)
        {
            throw Error($"resulting string too large: {length} bytes, and the limit is {MaxStringBytes}");
        }
    }

    /// <summary>Enforces the string length limit, and charges a string that is about to be built.</summary>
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

    /// <summary>Charges the time and the memory for a number of characters that are about to be copied.</summary>
    public void ChargeCopy(long length) => Context.Reserve(length * sizeof(char));

    /// <summary>Calls a Lua value, such as a comparator, and returns its results.</summary>
    /// <exception cref="LuaError">The value cannot be called, or has raised an error.</exception>
    public LuaValue[] Invoke(LuaValue function, params ReadOnlySpan<LuaValue> arguments)
    {
        if (!function.TryRead<LuaFunction>(out var callee))
        {
            return Metatables.Find(function, "__call") is { Type: LuaValueType.Function } metamethod
                ? Invoke(metamethod, [function, .. arguments])
                : throw TypeError("call", function, operand: null);
        }

        if (callee is not LuaClosure)
        {
            // A host function executes no instructions, so the hook does not see a loop that calls one.
            context.ChargeNanoseconds(ScriptContext.NanosecondsPerValue);
        }

        if (context.CallDepth == MaxCallDepth || !RuntimeHelpers.TryEnsureSufficientExecutionStack())
        {
            throw OperatorError("C stack overflow");
        }

        context.CallDepth++;
        var top = State.Stack.Count;
        try
        {
            // The caller keeps the arguments alive whatever the function does, so a measurement must find them.
            State.Stack.PushRange(arguments);
            return GetResult(State.CallAsync(function, arguments));
        }
        catch (Exception e) when (e is LuaRuntimeException or OperationCanceledException)
        {
            // This drops the stack trace, which would otherwise be copied again at every level of a deep recursion.
            throw e is LuaRuntimeException error ? LuaError.From(error, State) : e;
        }
        catch (LuaStackOverflowException)
        {
            // Only an interpreter loop makes this an error that pcall can catch, and the call has not reached one.
            throw OperatorError("stack overflow");
        }
        finally
        {
            LuaInternals.CloseUpValues(State, top); // After an error, only those of the innermost call are closed.
            State.Stack.PopUntil(top);
            context.CallDepth--;
        }
    }

    /// <summary>Sets a field without metamethods. The key must be neither nil nor NaN.</summary>
    public void SetField(LuaTable table, LuaValue key, LuaValue value)
    {
        if (key.Type == LuaValueType.Nil || (LuaConvert.IsNumber(key, out var number) && double.IsNaN(number)))
        {
            throw OperatorError(key.Type == LuaValueType.Nil ? "table index is nil" : "table index is NaN");
        }

        table.Store(key, value);
    }

    /// <summary>Raises an error unless the thread's stack has room for a recursion to go on.</summary>
    public void EnsureStack() => ThrowIf(!RuntimeHelpers.TryEnsureSufficientExecutionStack(), "stack overflow");

    /// <summary>Whether an argument is nil or absent.</summary>
    public bool IsNil(int index) => this[index].Type == LuaValueType.Nil;

    public string GetString(int index) => LuaConvert.AsString(this[index]) ?? throw BadArgument(index, "string");

    public string GetString(int index, string defaultValue) => IsNil(index) ? defaultValue : GetString(index);

    public double GetNumber(int index) => LuaConvert.IsNumber(this[index], out var number)
        ? number
        : AsNumber(index) ?? throw BadArgument(index, "number");

    /// <summary>Returns an argument as a number, or null if it is neither a number nor a numeric string.</summary>
    public double? AsNumber(int index) => ConvertToNumber(this[index]);

    /// <summary>Charges and returns <see cref="LuaConvert.AsNumber"/> of a value.</summary>
    public double? ConvertToNumber(LuaValue value)
    {
        if (value.Type == LuaValueType.String)
        {
            Context.Reserve(ChargeScan(value.Read<string>()).Length); // Hexadecimal digits are copied.
        }

        return LuaConvert.AsNumber(value);
    }

    /// <summary>Returns a number, converted as by <see cref="LuaConvert.ToInt64"/>.</summary>
    public long GetInt64(int index) => LuaConvert.ToInt64(GetNumber(index));

    /// <summary>Returns <see cref="GetInt64"/> clamped to 32 bits.</summary>
    public int GetInt32(int index) => (int)Math.Clamp(GetInt64(index), int.MinValue, int.MaxValue);

    public int GetInt32(int index, int defaultValue) => IsNil(index) ? defaultValue : GetInt32(index);

    /// <summary>Returns the low 32 bits of <see cref="GetInt64"/>, as Lua does where it needs a C int.</summary>
    public int GetWrappedInt32(int index) => unchecked((int)GetInt64(index));

    public int GetWrappedInt32(int index, int defaultValue) => IsNil(index) ? defaultValue : GetWrappedInt32(index);

    public LuaValue GetFunction(int index) =>
        this[index].Type == LuaValueType.Function ? this[index] : throw BadArgument(index, "function");

    public LuaTable GetTable(int index) =>
        this[index].TryRead<LuaTable>(out var table) ? table : throw BadArgument(index, "table");

    /// <summary>Returns a table that the function is about to modify. Rejects a <see cref="ReadOnlyTable"/>.</summary>
    public LuaTable GetWritableTable(int index)
    {
        var table = GetTable(index);
        return ReadOnlyTable.IsReadOnly(table) ? throw OperatorError(ReadOnlyTable.ErrorMessage) : table;
    }

    /// <summary>Returns an argument that may be nil but must be present.</summary>
    public LuaValue GetAny(int index) => index < Count ? this[index] : throw ArgumentError(index, "value expected");

    /// <summary>Creates the <see cref="ArgumentError"/> for an argument of the wrong type.</summary>
    public LuaError BadArgument(int index, string expectedType) => ArgumentError(
        index, $"{expectedType} expected, got {(index < Count ? LuaConvert.GetTypeName(this[index]) : "no value")}");

    /// <summary>Creates Lua's "bad argument" error, which names the function as its caller does.</summary>
    public LuaError ArgumentError(int index, string reason)
    {
        var callee = State.GetCallStackFrames() is [.., { Function: LuaClosure }, _]
            ? Caller?.DescribeOperand(CallSite.Callee)
            : null;
        var number = callee?.Kind == "method" ? index : index + 1;
        return Error(number == 0 && index == 0
            ? $"calling '{callee!.Name}' on bad self ({reason})"
            : $"bad argument #{number} to '{callee?.Name ?? "?"}' ({reason})");
    }

    /// <summary>Creates the <see cref="OperatorError"/> for a value that does not support an operation.</summary>
    /// <param name="operand">Which operand of the caller's instruction the value is, or null if it is none.</param>
    public LuaError TypeError(string operation, LuaValue value, int? operand) => OperatorError(
        LuaError.DescribeTypeError(operation, value, operand is { } index ? Caller?.DescribeOperand(index) : null));

    /// <summary>Throws an <see cref="Error"/> if a condition is true.</summary>
    public void ThrowIf(bool condition, string message)
    {
        if (condition)
        {
            throw Error(message);
        }
    }

    /// <summary>Throws an <see cref="ArgumentError"/> unless an argument is valid, as Lua's C API does.</summary>
    public void CheckArgument(bool isValid, int index, string reason)
    {
        if (!isValid)
        {
            throw ArgumentError(index, reason);
        }
    }

    /// <summary>Creates an error whose message starts with the position of a caller, if that is Lua code.</summary>
    /// <param name="level">1 for this function's caller, 2 for its caller, and so on.</param>
    public LuaError Error(string message, int level = 1)
    {
        ChargeCopy(message.Length);
        var site = CallSite.Find(State.GetCallStackFrames(), level);
        return Raise(site is null ? message : $"{site.Value.Position} {message}");
    }

    /// <summary>Creates an error of an operator. As in Lua, it has no position if a library applied that.</summary>
    public LuaError OperatorError(string message) =>
        State.GetCurrentFrame().Function is OperatorFunction ? Error(message) : Raise(message);

    /// <summary>Creates an error with exactly the given value.</summary>
    public LuaError Raise(LuaValue value) => new(value, CallSite.FindInnermost(State.GetCallStackFrames()));
}
