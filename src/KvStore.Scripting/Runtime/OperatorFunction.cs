using Lua;
using Lua.Runtime;

namespace KvStore.Scripting;

/// <summary>A <see cref="HostFunction"/> that stands for an instruction, and so is no level of the stack.</summary>
internal sealed class OperatorFunction(string name, HostFunction body)
    : LuaFunction(name, LuaFactory.WithCharge(body))
{
    private const int WrapperLine = -1;

    /// <summary>Whether a function is an operator, or the result of <see cref="WrapComparison"/>.</summary>
    public static bool IsOperator(LuaFunction function) =>
        function is OperatorFunction or LuaClosure { Proto.LineDefined: WrapperLine };

    /// <summary>
    /// Returns a Lua function that passes two operands to this one. If a comparison calls a host function itself, the
    /// interpreter leaves the result on the stack, and a loop without other calls overflows that.
    /// </summary>
    public LuaClosure WrapComparison()
    {
        Instruction[] code =
        [
            Instruction.CreateABx(OpCode.LoadK, 2, 0),
            Instruction.CreateABC(OpCode.Move, 3, 0, 0),
            Instruction.CreateABC(OpCode.Move, 4, 1, 0),
            Instruction.CreateABC(OpCode.Call, 2, 3, 2),
            Instruction.CreateABC(OpCode.Return, 2, 2, 0),
        ];
        var wrapper = new Prototype(
            Name,
            lineDefined: WrapperLine,
            lastLineDefined: WrapperLine,
            parameterCount: 2,
            maxStackSize: 5,
            hasVariableArguments: false,
            constants: [this],
            code,
            childPrototypes: [],
            lineInfo: new int[code.Length],
            localVariables: [],
            upValues: []);
        return new LuaClosure(LuaState.Create(), wrapper, environment: new LuaTable(0, 0));
    }
}
