using Lua;
using Lua.Runtime;

namespace KvStore.Scripting;

/// <summary>The instruction that a Lua function is executing, which gives an error its line and its names.</summary>
/// <param name="Pc">The instruction's index in the function's code.</param>
internal readonly record struct CallSite(LuaClosure Function, int Pc)
{
    /// <summary>The name of the upvalue through which a function reaches the globals.</summary>
    public const string GlobalsName = "_ENV";

    /// <summary>The operand of a call that is the function. The arguments follow it.</summary>
    public const int Callee = -1;

    // The most characters that Lua 5.1 shows of a chunk's name, of its file name, and of its source.
    private const int MaxNameLength = 59;
    private const int MaxFileNameLength = 52;
    private const int MaxSourceLength = 43;

    public Instruction Instruction => Function.Proto.Code[Pc];

    public int Line => Function.Proto.LineInfo[Pc];

    /// <summary>The start of an error message, such as <c>user_script:12:</c>.</summary>
    public string Position => $"{ShortenChunkName(Function.Proto.ChunkName)}:{Line}:";

    /// <summary>Returns the site at a level of a call stack, or null if no Lua function is at that level.</summary>
    /// <param name="level">1 for the caller of the last frame, 2 for that function's caller, and so on.</param>
    public static CallSite? Find(ReadOnlySpan<CallStackFrame> frames, int level)
    {
        for (var i = frames.Length - 2; i >= 0; i--)
        {
            if (!OperatorFunction.IsOperator(frames[i].Function) && --level == 0)
            {
                var pc = frames[i + 1].CallerInstructionIndex;
                return frames[i].Function is LuaClosure caller ? new CallSite(caller, pc) : null;
            }
        }

        return null;
    }

    /// <summary>Returns the innermost site below the last frame of a call stack, or null if there is none.</summary>
    public static CallSite? FindInnermost(ReadOnlySpan<CallStackFrame> frames)
    {
        for (var i = frames.Length - 2; i >= 0; i--)
        {
            if (frames[i].Function is LuaClosure caller && !OperatorFunction.IsOperator(caller))
            {
                return new CallSite(caller, frames[i + 1].CallerInstructionIndex);
            }
        }

        return null;
    }

    /// <summary>Returns how messages name a chunk. A name that starts with neither @ nor = is its source.</summary>
    public static string ShortenChunkName(string name)
    {
        switch (name)
        {
            case ['=', ..]:
                return name.Substring(1, Math.Min(name.Length - 1, MaxNameLength));
            case ['@', ..]:
                return name.Length - 1 > MaxFileNameLength ? $"...{name[^MaxFileNameLength..]}" : name[1..];
            default:
                var start = name.AsSpan(0, Math.Min(name.Length, MaxSourceLength));
                var line = start.IndexOfAny('\n', '\r') is >= 0 and var end ? start[..end] : start;
                return $"[string \"{line}{(line.Length < name.Length ? "..." : "")}\"]";
        }
    }

    /// <summary>Returns the variable from which the instruction has an operand, or null if it has no name.</summary>
    /// <param name="operand">
    /// 0 for the table of an index operation, 0 or 1 for an operator, and <see cref="Callee"/> or more for a call.
    /// </param>
    public Variable? DescribeOperand(int operand)
    {
        var instruction = Instruction;
        return instruction.OpCode switch
        {
            OpCode.GetTabUp => DescribeUpValue(instruction.B),
            OpCode.SetTabUp => DescribeUpValue(instruction.A),
            OpCode.SetTable => DescribeRegister(instruction.A, Pc),
            OpCode.Call or OpCode.TailCall => DescribeRegister(instruction.A + 1 + operand, Pc),
            OpCode.TForCall => null,
            _ => DescribeRegister(operand == 0 ? instruction.B : instruction.C, Pc),
        };
    }

    private Variable DescribeUpValue(int index) => new("upvalue", Function.Proto.UpValues[index].Name);

    private Variable? DescribeRegister(int register, int pc)
    {
        var position = 0;
        foreach (var local in Function.Proto.LocalVariables)
        {
            if (local.StartPc <= pc && pc < local.EndPc && position++ == register)
            {
                return new Variable("local", local.Name);
            }
        }

        if (FindLastWrite(register, pc) is not { } writePc)
        {
            return null;
        }

        var write = Function.Proto.Code[writePc];
        return write.OpCode switch
        {
            OpCode.Move when write.B < write.A => DescribeRegister(write.B, writePc),
            OpCode.GetUpVal => DescribeUpValue(write.B),
            OpCode.GetTabUp when Function.Proto.UpValues[write.B].Name == GlobalsName =>
                new Variable("global", GetGlobalName(writePc)),
            OpCode.Self => new Variable("method", GetKeyName(write.C)),
            OpCode.GetTable or OpCode.GetTabUp => new Variable("field", GetKeyName(write.C)),
            _ => null,
        };
    }

    // Follows the jumps forward, so a value that depends on a condition is attributed to the test, which has no name.
    private int? FindLastWrite(int register, int endPc)
    {
        var code = Function.Proto.Code;
        int? last = null;
        for (var pc = 0; pc < endPc; pc++)
        {
            var (first, count) = code[pc].OpCode == OpCode.Test ? (code[pc].A, 1) : code[pc].WrittenRegisters;
            if (register >= first && register < first + count)
            {
                last = pc;
            }

            if (code[pc] is { OpCode: OpCode.Jmp, SBx: > 0 and var offset } && pc + offset < endPc)
            {
                pc += offset;
            }
        }

        return last;
    }

    // An operand has room for only the first 256 constants, so a later name is loaded just before it is used.
    private string GetGlobalName(int pc) => Function.Proto.Code[..(pc + 1)] switch
    {
        [.., { C: var key }] when Instruction.IsConstant(key) => GetKeyName(key),
        [.., { OpCode: OpCode.LoadK } load, _] => Function.Proto.Constants[load.Bx].ToString(),
        _ => "?",
    };

    private string GetKeyName(int operand) =>
        Instruction.IsConstant(operand)
        && Function.Proto.Constants[Instruction.ConstantIndex(operand)].TryRead<string>(out var name)
            ? name
            : "?";
}
