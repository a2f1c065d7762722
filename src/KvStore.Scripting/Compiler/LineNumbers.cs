using Lua.Runtime;

namespace KvStore.Scripting;

/// <summary>Numbers the instructions of an expression that spans several lines as Lua 5.1 does.</summary>
/// <remarks>
/// Lua 5.2 gives a call the line on which its expression starts, and an operation that of its operator. Lua 5.1 takes
/// the line on which the arguments start, or the last operand ends. The parser records neither, so the highest line up
/// to the load of the callee or the operand stands for it. That is too early only if no instruction has reached the
/// line by then, as when it holds just a bracket, or a local or constant operand of arithmetic.
/// </remarks>
internal static class LineNumbers
{
    /// <summary>Returns the line of each instruction of a function.</summary>
    public static int[] Translate(Prototype function)
    {
        var lines = function.LineInfo.ToArray();
        Span<int> lastWriteLines = stackalloc int[Instruction.MaxArgA + 1]; // By register.
        var highestLine = 0;
        for (var pc = 0; pc < lines.Length; pc++)
        {
            var instruction = function.Code[pc];
            highestLine = Math.Max(highestLine, lines[pc]);
            lines[pc] = instruction.OpCode switch
            {
                OpCode.Call or OpCode.TailCall => Math.Max(lines[pc], lastWriteLines[instruction.A]),
                OpCode.Add or OpCode.Sub or OpCode.Mul or OpCode.Div or OpCode.Mod or OpCode.Pow
                    or OpCode.Unm or OpCode.Len or OpCode.Concat => highestLine,
                _ => lines[pc],
            };

            var (first, count) = instruction.WrittenRegisters;
            lastWriteLines.Slice(first, count).Fill(highestLine);
        }

        return lines;
    }
}
