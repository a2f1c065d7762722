using Lua;
using Lua.CodeAnalysis;
using Lua.Runtime;

namespace KvStore.Scripting;

/// <summary>Replaces three instructions whose Lua-CSharp implementation does not suit Redis scripts.</summary>
/// <remarks>
/// <list type="bullet">
/// <item>
/// <c>a .. b</c> becomes a call of <see cref="LuaOperators.ConcatOperator"/>. The built-in instruction has no length
/// limit and formats numbers as .NET does.
/// </item>
/// <item>
/// <c>#a</c> becomes a call of <see cref="LuaOperators.LengthOperator"/>. The built-in instruction scans the table.
/// </item>
/// <item>A tail call becomes an ordinary call, so that an error reports the caller's line.</item>
/// </list>
/// </remarks>
internal static class BytecodeRewriter
{
    // Calling the length operator needs one register for the function and one for its argument.
    private const int ScratchRegisters = 2;

    /// <summary>Rewrites a compiled function and all functions nested in it.</summary>
    /// <exception cref="LuaCompileException">A constant index or jump no longer fits in an instruction.</exception>
    public static Prototype Rewrite(Prototype function)
    {
        // The two operators are appended to the function's constants.
        var concatConstant = function.Constants.Length;
        var lengthConstant = concatConstant + 1;
        if (lengthConstant >= Instruction.MaxArgBx)
        {
            throw FunctionTooLong(function);
        }

        // Maps the position (pc) of each original instruction, and the end of the code, to its new position.
        var newPc = new int[function.Code.Length + 1];
        var code = new List<Instruction>();
        var lines = new List<int>();
        for (var pc = 0; pc < function.Code.Length; pc++)
        {
            newPc[pc] = code.Count;
            var instruction = function.Code[pc];
            code.AddRange(instruction.OpCode switch
            {
                OpCode.Concat => CallConcatOperator(instruction, concatConstant),
                OpCode.Len => CallLengthOperator(instruction, lengthConstant, function.MaxStackSize),
                OpCode.TailCall => [Instruction.CreateABC(OpCode.Call, instruction.A, instruction.B, 0)],
                _ => [instruction],
            });
            lines.AddRange(Enumerable.Repeat(function.LineInfo[pc], code.Count - newPc[pc]));
        }

        newPc[^1] = code.Count;
        RetargetJumps(function, code, newPc);

        var locals = Array.ConvertAll(
            function.LocalVariables.ToArray(),
            local => local with { StartPc = newPc[local.StartPc], EndPc = newPc[local.EndPc] });
        return new Prototype(
            function.ChunkName,
            function.LineDefined,
            function.LastLineDefined,
            function.ParameterCount,
            function.MaxStackSize + ScratchRegisters,
            function.HasVariableArguments,
            [.. function.Constants, LuaOperators.ConcatOperator, LuaOperators.LengthOperator],
            [.. code],
            Array.ConvertAll(function.ChildPrototypes.ToArray(), Rewrite),
            [.. lines],
            locals,
            function.UpValues.ToArray());
    }

    // A jump's offset is relative to the instruction that follows it.
    private static void RetargetJumps(Prototype function, List<Instruction> code, int[] newPc)
    {
        for (var pc = 0; pc < function.Code.Length; pc++)
        {
            var jump = function.Code[pc];
            if (jump.OpCode is OpCode.Jmp or OpCode.ForLoop or OpCode.ForPrep or OpCode.TForLoop)
            {
                var offset = newPc[pc + 1 + jump.SBx] - (newPc[pc] + 1);
                jump.SBx = Math.Abs(offset) < Instruction.MaxArgSBx ? offset : throw FunctionTooLong(function);
                code[newPc[pc]] = jump;
            }
        }
    }

    // CONCAT's operands are temporaries in registers B to C. They shift up by one to make room for the function.
    private static IEnumerable<Instruction> CallConcatOperator(Instruction concat, int constant)
    {
        var first = concat.B;
        var last = concat.C;
        for (var register = last; register >= first; register--)
        {
            yield return Instruction.CreateABC(OpCode.Move, register + 1, register, 0);
        }

        yield return Instruction.CreateABx(OpCode.LoadK, first, constant);
        yield return CreateCall(first, argumentCount: last - first + 1);
        yield return Instruction.CreateABC(OpCode.Move, concat.A, first, 0);
    }

    private static Instruction[] CallLengthOperator(Instruction length, int constant, int scratchRegister) =>
    [
        Instruction.CreateABx(OpCode.LoadK, scratchRegister, constant),
        Instruction.CreateABC(OpCode.Move, scratchRegister + 1, length.B, 0),
        CreateCall(scratchRegister, argumentCount: 1),
        Instruction.CreateABC(OpCode.Move, length.A, scratchRegister, 0),
    ];

    // Creates a call with one result. CALL encodes both the argument count and the result count plus one.
    private static Instruction CreateCall(int functionRegister, int argumentCount) =>
        Instruction.CreateABC(OpCode.Call, functionRegister, argumentCount + 1, 2);

    private static LuaCompileException FunctionTooLong(Prototype function) =>
        new("user_script", new SourcePosition { Line = function.LineDefined }, 0, "function too long", nearToken: null);
}
