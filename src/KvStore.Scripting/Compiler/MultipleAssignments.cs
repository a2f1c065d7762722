using Lua.Runtime;

namespace KvStore.Scripting;

/// <summary>Repairs assignments such as <c>t[i], i = x, i + 1</c> and <c>node.next, node = new, new</c>.</summary>
/// <remarks>
/// The targets are assigned from right to left, so the table or key must be a copy of the variable's old value.
/// Lua-CSharp emits that copy, but if the two targets are adjacent, it does not use it.
/// </remarks>
internal static class MultipleAssignments
{
    // Variables are numbered: first the registers, then the upvalues.
    private const int FirstUpValue = Instruction.MaxArgA + 1;
    private const int NoVariable = -1;

    /// <summary>Returns a copy of a function's code in which these assignments use the old value.</summary>
    public static Instruction[] Repair(Prototype function)
    {
        var code = function.Code.ToArray();
        var isJumpTarget = new bool[code.Length + 1];
        var addedLocals = new int[code.Length + 1];
        for (var pc = 0; pc < code.Length; pc++)
        {
            isJumpTarget[code[pc].IsJump ? pc + 1 + code[pc].SBx : code.Length] = true;
        }

        foreach (var local in function.LocalVariables)
        {
            addedLocals[local.StartPc]++;
            addedLocals[local.EndPc]--;
        }

        Span<int> lastWrites = stackalloc int[FirstUpValue + function.UpValues.Length]; // By variable.
        Span<int> copiedVariables = stackalloc int[FirstUpValue]; // By register.
        var localCount = 0;
        for (var pc = 0; pc < code.Length; pc++)
        {
            localCount += addedLocals[pc];
            ref var instruction = ref code[pc];
            var value = instruction.C;
            if (instruction.OpCode is OpCode.SetTable or OpCode.SetTabUp && value >= localCount && value < FirstUpValue)
            {
                // Only a multiple assignment changes a variable while a temporary is waiting to be stored.
                UseCopies(ref instruction, lastWrites, copiedVariables[..value], localCount);
            }
            else if (instruction.OpCode == OpCode.SetUpVal)
            {
                lastWrites[FirstUpValue + instruction.B] = pc;
            }

            // A copy just before a jump target is conditional, as in "a or b".
            var (first, count) = instruction.WrittenRegisters;
            lastWrites.Slice(first, count).Fill(pc);
            copiedVariables.Slice(first, count).Fill(isJumpTarget[pc + 1] ? NoVariable : GetSource(instruction));
        }

        return code;
    }

    private static int GetSource(Instruction instruction) => instruction.OpCode switch
    {
        OpCode.Move => instruction.B,
        OpCode.GetUpVal => FirstUpValue + instruction.B,
        _ => NoVariable,
    };

    private static void UseCopies(
        ref Instruction store, ReadOnlySpan<int> lastWrites, ReadOnlySpan<int> copiedVariables, int localCount)
    {
        var valuePc = lastWrites[store.C];
        var temporaries = copiedVariables[localCount..];
        var table = store.OpCode == OpCode.SetTabUp ? FirstUpValue + store.A : store.A;
        if (lastWrites[table] > valuePc && temporaries.IndexOf(table) is >= 0 and var tableCopy)
        {
            store = Instruction.CreateABC(OpCode.SetTable, localCount + tableCopy, store.B, store.C);
        }

        var key = store.B;
        if (key < localCount && lastWrites[key] > valuePc && temporaries.IndexOf(key) is >= 0 and var keyCopy)
        {
            store.B = localCount + keyCopy;
        }
    }
}
