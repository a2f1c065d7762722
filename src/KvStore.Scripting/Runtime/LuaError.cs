using Lua;
using Lua.Runtime;

namespace KvStore.Scripting;

/// <summary>A Lua error, which a script can catch with <c>pcall</c>.</summary>
/// <param name="value">What <c>pcall</c> returns. A message already starts with its position.</param>
/// <param name="site">The innermost Lua code that was running, or null if that is unknown.</param>
internal sealed class LuaError(LuaValue value, CallSite? site) : LuaRuntimeException(state: null, value)
{
    public CallSite? Site => site;

    /// <summary>Restates an error of the interpreter in the words of Lua 5.1.</summary>
    /// <param name="state">The state, whose stack must not have changed since the error.</param>
    /// <exception cref="ScriptLimitException">The error is a lack of memory.</exception>
    public static LuaError From(LuaRuntimeException e, LuaState state)
    {
        if (e is LuaError error)
        {
            return error;
        }

        // A script must not catch this, because it is a limit, and can leave a table half changed.
        if (e.InnerException is OutOfMemoryException)
        {
            throw new ScriptLimitException("OOM The node has no memory left for the script. Nothing was changed.");
        }

        // The interpreter records the failed instruction by pushing the running function's frame a second time.
        var frames = e.LuaTraceback is { } traceback ? traceback.StackFrames : [];
        if (frames is [.., { Function: LuaClosure function } frame, var marker]
            && marker.Function == function
            && marker.Base == frame.Base)
        {
            var site = new CallSite(function, marker.CallerInstructionIndex);
            var message = DescribeFailure(site, state.Stack.GetBuffer()[frame.Base..]) ?? e.ErrorObject.ToString();
            return new LuaError($"{site.Position} {message}", site);
        }

        // These are exceptions of .NET, which leave the position of the running function unknown.
        return e.InnerException?.Message switch
        {
            "stack overflow" when CallSite.Find(frames, level: 1) is { } caller =>
                new LuaError($"{caller.Position} stack overflow", caller),
            "the table index is nil" => new LuaError("table index is nil", site: null),
            var message => new LuaError(message ?? e.ErrorObject, site: null),
        };
    }

    /// <summary>Returns a message such as <c>attempt to index local 'job' (a nil value)</c>.</summary>
    /// <param name="variable">The result of <see cref="CallSite.DescribeOperand"/>.</param>
    public static string DescribeTypeError(string operation, LuaValue value, Variable? variable) => variable is null
        ? $"attempt to {operation} a {LuaConvert.GetTypeName(value)} value"
        : $"attempt to {operation} {variable.Kind} '{variable.Name}' (a {LuaConvert.GetTypeName(value)} value)";

    public static string DescribeOrderError(LuaValue left, LuaValue right) => left.Type == right.Type
        ? $"attempt to compare two {LuaConvert.GetTypeName(left)} values"
        : $"attempt to compare {LuaConvert.GetTypeName(left)} with {LuaConvert.GetTypeName(right)}";

    // Returns null where the interpreter's own message is that of Lua 5.1.
    private static string? DescribeFailure(CallSite site, ReadOnlySpan<LuaValue> registers)
    {
        var instruction = site.Instruction;
        switch (instruction.OpCode)
        {
            case OpCode.GetTable or OpCode.SetTable or OpCode.GetTabUp or OpCode.SetTabUp:
                var index = instruction.OpCode is OpCode.GetTable or OpCode.GetTabUp ? instruction.B : instruction.A;
                var table = instruction.OpCode is OpCode.GetTable or OpCode.SetTable
                    ? registers[index]
                    : site.Function.UpValues[index].GetValue();
                return table.Type == LuaValueType.Table
                    ? null
                    : DescribeTypeError("index", table, site.DescribeOperand(0));
            case OpCode.Self:
                return DescribeTypeError("index", registers[instruction.B], site.DescribeOperand(0));
            case OpCode.Call or OpCode.TailCall or OpCode.TForCall:
                return DescribeTypeError("call", registers[instruction.A], site.DescribeOperand(CallSite.Callee));
            case OpCode.Lt or OpCode.Le:
                return DescribeOrderError(Read(registers, instruction.B), Read(registers, instruction.C));
            case OpCode.Add or OpCode.Sub or OpCode.Mul or OpCode.Div or OpCode.Pow or OpCode.Unm:
                var operand = LuaConvert.AsNumber(Read(registers, instruction.B)) is null ? 0 : 1;
                var value = Read(registers, operand == 0 ? instruction.B : instruction.C);
                return DescribeTypeError("perform arithmetic on", value, site.DescribeOperand(operand));
            default:
                return null;
        }

        LuaValue Read(ReadOnlySpan<LuaValue> values, int operand) => Instruction.IsConstant(operand)
            ? site.Function.Proto.Constants[Instruction.ConstantIndex(operand)]
            : values[operand];
    }
}
