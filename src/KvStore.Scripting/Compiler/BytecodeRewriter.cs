using Lua;
using Lua.CodeAnalysis;
using Lua.Runtime;

namespace KvStore.Scripting;

/// <summary>Replaces the parts of compiled code whose Lua-CSharp implementation does not suit Redis scripts.</summary>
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
/// <item>
/// <c>...</c> becomes a call of <see cref="VarArgOperators.ReadOperator"/>. Unlike the built-in instruction, a call
/// leaves the top of the stack at its last result, from which the next instruction counts the values.
/// </item>
/// <item>
/// A vararg function declares at most <see cref="VarArgOperators.MaxDeclaredParameters"/> parameters, and a prologue
/// loads the rest. One that never uses <c>...</c> becomes an ordinary function.
/// </item>
/// <item><c>a:b()</c> copies <c>a</c> first. The built-in instruction loses it if <c>__index</c> is a function.</item>
/// <item>A captured local has no name with a meaning for the interpreter.</item>
/// </list>
/// </remarks>
internal static class BytecodeRewriter
{
    // Calling an operator needs one register for the function and one for its argument or second result.
    private const int ScratchRegisters = 2;

    /// <summary>Rewrites a compiled chunk and all functions nested in it.</summary>
    /// <exception cref="LuaCompileException">A constant index or jump no longer fits in an instruction.</exception>
    public static Prototype Rewrite(Prototype chunk) => Rewrite(chunk, chunk.UpValues.ToArray());

    /// <summary>Gives an upvalue that captures a local a name that is not reserved.</summary>
    public static UpValueDesc RenameCapturedLocal(UpValueDesc upValue) =>
        upValue is { IsLocal: true, Name: "_ENV" } ? upValue with { Name = "(local _ENV)" } : upValue;

    private static Prototype RewriteNested(Prototype function) =>
        Rewrite(function, Array.ConvertAll(function.UpValues.ToArray(), RenameCapturedLocal));

    private static Prototype Rewrite(Prototype function, UpValueDesc[] upValues)
    {
        var usesVarArgs = UsesVarArgs(function);
        var parameterCount = usesVarArgs
            ? Math.Min(function.ParameterCount, VarArgOperators.MaxDeclaredParameters)
            : function.ParameterCount;
        var undeclaredCount = function.ParameterCount - parameterCount;
        var scratchRegister = Math.Max(function.MaxStackSize, VarArgOperators.ArgumentRegisters);

        // The operators, and what they need, are appended to the function's constants.
        var concatConstant = function.Constants.Length;
        var lengthConstant = concatConstant + 1;
        var enterConstant = concatConstant + 2;
        var readConstant = concatConstant + 3;
        ReadOnlySpan<LuaValue> varArgConstants = usesVarArgs
            ? [VarArgOperators.EnterOperator, VarArgOperators.ReadOperator, undeclaredCount]
            : [];
        LuaValue[] constants =
            [.. function.Constants, LuaOperators.ConcatOperator, LuaOperators.LengthOperator, .. varArgConstants];
        if (constants.Length > Instruction.MaxArgBx)
        {
            throw FunctionTooLong(function);
        }

        var code = new List<Instruction>(
            usesVarArgs ? CreatePrologue(enterConstant, scratchRegister, undeclaredCount) : []);
        if (!usesVarArgs && parameterCount > 0)
        {
            // Raises the top of the stack above omitted parameters, which a metamethod's call would overwrite.
            code.Add(Instruction.CreateABC(OpCode.Move, parameterCount - 1, parameterCount - 1, 0));
        }

        var lines = new List<int>(Enumerable.Repeat(function.LineInfo[0], code.Count));

        // Maps the position (pc) of each original instruction, and the end of the code, to its new position.
        var newPc = new int[function.Code.Length + 1];
        for (var pc = 0; pc < function.Code.Length; pc++)
        {
            newPc[pc] = code.Count;
            var instruction = function.Code[pc];
            code.AddRange(instruction.OpCode switch
            {
                OpCode.Concat => CallConcatOperator(instruction, concatConstant),
                OpCode.Len => CallLengthOperator(instruction, lengthConstant, scratchRegister),
                OpCode.VarArg => CallReadOperator(instruction, readConstant, scratchRegister),
                OpCode.Self => CopyReceiverFirst(instruction),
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
            parameterCount,
            scratchRegister + ScratchRegisters,
            usesVarArgs,
            constants,
            [.. code],
            Array.ConvertAll(function.ChildPrototypes.ToArray(), RewriteNested),
            [.. lines],
            locals,
            upValues);
    }

    private static bool UsesVarArgs(Prototype function)
    {
        foreach (var instruction in function.Code)
        {
            if (instruction.OpCode == OpCode.VarArg)
            {
                return true;
            }
        }

        return false;
    }

    // Returns at once if the operator has made the call, and otherwise loads the parameters that are not declared.
    private static IEnumerable<Instruction> CreatePrologue(int enterConstant, int scratchRegister, int undeclaredCount)
    {
        yield return Instruction.CreateABx(OpCode.LoadK, scratchRegister, enterConstant);
        yield return CreateCall(scratchRegister, argumentCount: 0, resultCount: 2);
        yield return Instruction.CreateABC(OpCode.Test, scratchRegister, 0, 1); // Skips one instruction if false.
        yield return Instruction.CreateABC(OpCode.Return, scratchRegister + 1, 2, 0);
        if (undeclaredCount > 0)
        {
            var first = VarArgOperators.MaxDeclaredParameters;
            yield return Instruction.CreateABC(OpCode.VarArg, first, undeclaredCount + 1, 0);
        }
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

    // The constant after the operator is its argument. VARARG encodes the number of values plus one, as CALL does.
    private static IEnumerable<Instruction> CallReadOperator(Instruction varArg, int constant, int scratchRegister)
    {
        // A call overwrites the registers above its own. Only a single value can have a target below one in use.
        var resultCount = varArg.B - 1;
        var register = resultCount == 1 ? scratchRegister : varArg.A;
        yield return Instruction.CreateABx(OpCode.LoadK, register, constant);
        yield return Instruction.CreateABx(OpCode.LoadK, register + 1, constant + 1);
        yield return CreateCall(register, argumentCount: 1, resultCount);
        if (register != varArg.A)
        {
            yield return Instruction.CreateABC(OpCode.Move, varArg.A, register, 0);
        }
    }

    // SELF puts the method in register A, and the receiver from register B in A + 1.
    private static Instruction[] CopyReceiverFirst(Instruction self) =>
    [
        Instruction.CreateABC(OpCode.Move, self.A + 1, self.B, 0),
        Instruction.CreateABC(OpCode.Self, self.A, self.A + 1, self.C),
    ];

    // CALL encodes both the argument count and the result count plus one. A result count of -1 keeps all results.
    private static Instruction CreateCall(int functionRegister, int argumentCount, int resultCount = 1) =>
        Instruction.CreateABC(OpCode.Call, functionRegister, argumentCount + 1, resultCount + 1);

    private static LuaCompileException FunctionTooLong(Prototype function) =>
        new("user_script", new SourcePosition { Line = function.LineDefined }, 0, "function too long", nearToken: null);
}
