using Lua;
using Lua.Runtime;

namespace KvStore.Scripting;

/// <summary>
/// Checks that bytecode stays within its registers, constants, upvalues, functions and instructions. Lua-CSharp's
/// interpreter reads these without bounds checks, and its compiler does not always produce valid code.
/// </summary>
internal readonly struct BytecodeVerifier(Prototype function, int pc)
{
    /// <summary>Verifies a chunk and all functions nested in it, in time that is linear in their size.</summary>
    /// <exception cref="LuaCompileException">The code is not safe to run.</exception>
    public static void Verify(Prototype chunk)
    {
        // The closure of a chunk is created with the globals as its only upvalue.
        new BytecodeVerifier(chunk, 0).Require(chunk.UpValues.Length <= 1, "upvalue");
        VerifyFunction(chunk);
    }

    private static void VerifyFunction(Prototype function)
    {
        var header = new BytecodeVerifier(function, 0);
        header.Require(function.MaxStackSize is > 0 and <= Instruction.MaxArgA, "stack size");
        header.Require(function.ParameterCount >= 0 && function.ParameterCount <= function.MaxStackSize, "parameters");
        header.Require(function.LineInfo.Length == function.Code.Length, "line numbers");
        header.RequireJumpTarget(0);
        for (var pc = 0; pc < function.Code.Length; pc++)
        {
            var verifier = new BytecodeVerifier(function, pc);
            verifier.VerifyOperands(function.Code[pc]);
            verifier.VerifySuccessors(function.Code[pc]);
        }

        foreach (var child in function.ChildPrototypes)
        {
            foreach (var upValue in child.UpValues)
            {
                // The interpreter would replace a local of this name with globals that all scripts share.
                header.Require(upValue is not { IsLocal: true, Name: CallSite.GlobalsName }, "upvalue");
                header.RequireIndex(
                    upValue.Index, upValue.IsLocal ? function.MaxStackSize : function.UpValues.Length, "upvalue");
            }

            VerifyFunction(child);
        }
    }

    private void VerifyOperands(Instruction instruction)
    {
        var a = instruction.A;
        var b = instruction.B;
        var c = instruction.C;
        switch (instruction.OpCode)
        {
            case OpCode.LoadBool or OpCode.NewTable or OpCode.Test:
                RequireRegisters(a);
                break;
            case OpCode.Move or OpCode.Unm or OpCode.Not or OpCode.TestSet:
                RequireRegisters(a, b);
                break;
            case OpCode.LoadK:
                RequireRegisters(a);
                RequireConstant(instruction.Bx);
                break;
            case OpCode.LoadKX:
                RequireRegisters(a);
                RequireConstant(GetExtraArgument());
                break;
            case OpCode.LoadNil:
                RequireRegisters(a + b);
                break;
            case OpCode.GetUpVal or OpCode.SetUpVal:
                RequireRegisters(a);
                RequireUpValue(b);
                break;
            case OpCode.GetTabUp:
                RequireRegisters(a);
                RequireUpValue(b);
                RequireRegistersOrConstants(c);
                break;
            case OpCode.GetTable:
                RequireRegisters(a, b);
                RequireRegistersOrConstants(c);
                break;
            case OpCode.Self:
                RequireRegisters(a + 1, b);
                RequireRegistersOrConstants(c);
                break;
            case OpCode.SetTabUp:
                RequireUpValue(a);
                RequireRegistersOrConstants(b, c);
                break;
            case OpCode.SetTable or OpCode.Add or OpCode.Sub or OpCode.Mul or OpCode.Div or OpCode.Pow:
                RequireRegisters(a);
                RequireRegistersOrConstants(b, c);
                break;
            case OpCode.Eq or OpCode.Lt or OpCode.Le:
                RequireRegistersOrConstants(b, c);
                break;
            case OpCode.Jmp:
                RequireRegisters(Math.Max(a - 1, 0)); // The first register whose upvalue it closes.
                break;
            case OpCode.Call or OpCode.TailCall:
                RequireRegisters(a, a + Math.Max(b - 1, 0), a + Math.Max(c - 2, 0));
                break;
            case OpCode.Return:
                RequireRegisters(a + Math.Max(b - 2, 0));
                break;
            case OpCode.ForPrep or OpCode.ForLoop:
                RequireRegisters(a + 3);
                break;
            case OpCode.TForCall:
                RequireRegisters(a + 3 + c + 2); // Up to three arguments follow the control and loop variables.
                break;
            case OpCode.TForLoop:
                RequireRegisters(a + 1);
                break;
            case OpCode.SetList:
                RequireRegisters(a + b);
                Require(c > 0 || GetExtraArgument() > 0, "list position");
                break;
            case OpCode.Closure:
                RequireRegisters(a);
                RequireIndex(instruction.Bx, function.ChildPrototypes.Length, "function");
                break;
            case OpCode.VarArg:
                Require(function.HasVariableArguments && b > 1, "varargs");
                RequireRegisters(a + b - 2);
                break;
            case OpCode.ExtraArg:
                Require(pc > 0 && function.Code[pc - 1].HasExtraArgument, "extra argument");
                break;
            default:
                Require(false, "opcode"); // Unknown, or one that the rewriter replaces.
                break;
        }
    }

    private void VerifySuccessors(Instruction instruction)
    {
        var next = pc + 1;
        if (instruction.IsJump)
        {
            RequireJumpTarget(next + instruction.SBx);
        }

        if (instruction.MaySkipNext)
        {
            RequireJumpTarget(next + 1);
        }

        if (instruction.LeavesOpenResults)
        {
            // The next instruction counts its values from its first register up to the top of the stack.
            Require(next < function.Code.Length && function.Code[next].TakesOpenResults, "open results");
            var consumer = function.Code[next];
            Require(consumer.A + (consumer.OpCode == OpCode.Return ? 0 : 1) <= instruction.A, "open results");
        }
        else if (instruction.OpCode is not (OpCode.Return or OpCode.Jmp or OpCode.ForPrep)
            && !instruction.HasExtraArgument)
        {
            RequireJumpTarget(next);
        }
    }

    private int GetExtraArgument()
    {
        Require(pc + 1 < function.Code.Length && function.Code[pc + 1].OpCode == OpCode.ExtraArg, "extra argument");
        return function.Code[pc + 1].Ax;
    }

    // An extra argument, and an instruction that takes open results, belong to the instruction before them.
    private void RequireJumpTarget(int target)
    {
        RequireIndex(target, function.Code.Length, "jump");
        Require(function.Code[target] is { OpCode: not OpCode.ExtraArg, TakesOpenResults: false }, "jump");
    }

    private void RequireRegisters(params ReadOnlySpan<int> registers)
    {
        foreach (var register in registers)
        {
            RequireIndex(register, function.MaxStackSize, "register");
        }
    }

    private void RequireRegistersOrConstants(params ReadOnlySpan<int> operands)
    {
        foreach (var operand in operands)
        {
            if (Instruction.IsConstant(operand))
            {
                RequireConstant(Instruction.ConstantIndex(operand));
            }
            else
            {
                RequireRegisters(operand);
            }
        }
    }

    private void RequireConstant(int index) => RequireIndex(index, function.Constants.Length, "constant");

    private void RequireUpValue(int index) => RequireIndex(index, function.UpValues.Length, "upvalue");

    private void RequireIndex(int index, int count, string subject) => Require(index >= 0 && index < count, subject);

    private void Require(bool isValid, string subject)
    {
        if (!isValid)
        {
            var line = pc < function.LineInfo.Length ? function.LineInfo[pc] : function.LineDefined;
            throw CompileError.Create(
                line, $"the compiler produced invalid code ({subject}); simplify this statement, and report the bug");
        }
    }
}
