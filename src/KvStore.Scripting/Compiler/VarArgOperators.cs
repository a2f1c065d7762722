using Lua;
using Lua.Runtime;

namespace KvStore.Scripting;

/// <summary>The operators that <see cref="BytecodeRewriter"/> puts into a function that uses <c>...</c>.</summary>
/// <remarks>
/// In an ordinary call, Lua-CSharp keeps the arguments that follow the declared parameters just below the function's
/// frame. It keeps none when an instruction calls the function as a comparison, <c>__index</c> or <c>__newindex</c>.
/// </remarks>
internal static class VarArgOperators
{
    /// <summary>The most parameters that a vararg function declares. Every metamethod gets so many arguments.</summary>
    public const int MaxDeclaredParameters = 2;

    /// <summary>The registers in which a metamethod's arguments can arrive: a table, a key and a value.</summary>
    public const int ArgumentRegisters = 3;

    /// <summary>Implements <c>...</c>. Its argument is how many leading values are named parameters.</summary>
    public static readonly LuaFunction ReadOperator = LuaFactory.CreateFunction("vararg", Read);

    /// <summary>
    /// Runs first in a function. If that was called without its varargs, calls it again in the ordinary way, and
    /// returns true and the first result. Otherwise returns nothing.
    /// </summary>
    public static readonly LuaFunction EnterOperator = LuaFactory.CreateFunction("enter", Enter);

    private static int Read(LuaCall call)
    {
        var frame = call.State.GetCallStackFrames()[^2];
        var count = Math.Max(frame.VariableArgumentCount - (int)call[0].Read<double>(), 0);
        return call.Return(call.State.Stack.AsSpan().Slice(frame.Base - count, count));
    }

    private static int Enter(LuaCall call)
    {
        // The last frame is this operator's own.
        if (call.State.GetCallStackFrames() is not [.., { Function: LuaClosure caller }, var frame, _])
        {
            return call.Return();
        }

        var stack = call.State.Stack.AsSpan();
        var opCode = caller.Proto.Code[frame.CallerInstructionIndex].OpCode;
        var arguments = opCode switch
        {
            OpCode.GetTable or OpCode.GetTabUp or OpCode.Self => stack.Slice(frame.Base, 2),
            OpCode.SetTable or OpCode.SetTabUp => stack.Slice(frame.Base, 3),
            OpCode.Eq or OpCode.Lt or OpCode.Le => GetComparisonArguments(stack, frame, opCode),
            _ => [],
        };
        return arguments.IsEmpty
            ? call.Return()
            : call.Return(true, call.Invoke(frame.Function, arguments).FirstOrDefault());
    }

    // The arguments end where the declared parameters end. A metamethod that is a callable table precedes the operands.
    private static Span<LuaValue> GetComparisonArguments(Span<LuaValue> stack, CallStackFrame frame, OpCode opCode)
    {
        var end = frame.Base + ((LuaClosure)frame.Function).Proto.ParameterCount;
        var left = stack[end - 2];
        var right = stack[end - 1];
        var metamethod = opCode switch
        {
            OpCode.Eq => Find("__eq"),
            OpCode.Lt => Find("__lt"),
            _ => Find("__le") ?? Find("__lt"),
        };
        var count = metamethod?.Type == LuaValueType.Table ? 3 : 2;
        return stack.Slice(end - count, count);

        LuaValue? Find(string name) =>
            LuaOperators.FindMetamethod(left, name) ?? LuaOperators.FindMetamethod(right, name);
    }
}
