using Lua.Runtime;

namespace KvStore.Scripting;

/// <summary>What the instructions of Lua-CSharp, which are those of Lua 5.2, do to registers and control.</summary>
internal static class InstructionExtensions
{
    extension(Instruction instruction)
    {
        /// <summary>Whether it can jump. Its offset <c>SBx</c> is relative to the next instruction.</summary>
        public bool IsJump => instruction.OpCode is OpCode.Jmp or OpCode.ForPrep or OpCode.ForLoop or OpCode.TForLoop;

        /// <summary>Whether it can continue with the instruction after the next.</summary>
        public bool MaySkipNext => instruction
            is { OpCode: OpCode.Eq or OpCode.Lt or OpCode.Le or OpCode.Test or OpCode.TestSet }
            or { OpCode: OpCode.LoadBool, C: not 0 };

        /// <summary>Whether the next instruction is only one of its operands.</summary>
        public bool HasExtraArgument => instruction is { OpCode: OpCode.LoadKX } or { OpCode: OpCode.SetList, C: 0 };

        /// <summary>Whether it yields any number of values, the last of which is then the top of the stack.</summary>
        public bool LeavesOpenResults => instruction
            is { OpCode: OpCode.TailCall } or { OpCode: OpCode.Call, C: 0 } or { OpCode: OpCode.VarArg, B: 0 };

        /// <summary>Whether it uses all values up to the top of the stack.</summary>
        public bool TakesOpenResults =>
            instruction is { OpCode: OpCode.Call or OpCode.TailCall or OpCode.Return or OpCode.SetList, B: 0 };

        /// <summary>The registers that receive its results. Open results count as one.</summary>
        public (int First, int Count) WrittenRegisters => instruction.OpCode switch
        {
            OpCode.SetTabUp or OpCode.SetUpVal or OpCode.SetTable or OpCode.SetList or OpCode.ExtraArg or OpCode.Jmp
                or OpCode.Eq or OpCode.Lt or OpCode.Le or OpCode.Test or OpCode.Return => (0, 0),
            OpCode.LoadNil => (instruction.A, instruction.B + 1),
            OpCode.Self => (instruction.A, 2),
            OpCode.Call => (instruction.A, instruction.C == 0 ? 1 : instruction.C - 1),
            OpCode.VarArg => (instruction.A, instruction.B == 0 ? 1 : instruction.B - 1),
            OpCode.ForLoop => (instruction.A, 4),
            OpCode.TForCall => (instruction.A + 3, instruction.C),
            _ => (instruction.A, 1),
        };
    }
}
