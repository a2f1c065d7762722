using System.Runtime.InteropServices;
using Lua.Runtime;

namespace KvStore.Scripting;

/// <summary>
/// Collects the instructions that replace those of a function, and keeps its jumps pointing at the same statements.
/// </summary>
/// <remarks>
/// The new code is longer, so a jump can outgrow its offset. As a linker does, the layout therefore puts trampolines
/// into a long function at regular intervals: jumps that pass such a jump on toward its target.
/// </remarks>
internal sealed class CodeLayout
{
    private const int TrampolineInterval = Instruction.MaxArgSBx / 4;

    // A jump over at most so many new instructions still fits when trampolines come between them.
    private const int MaxShortJump = Instruction.MaxArgSBx / 2;

    private readonly Prototype _function;
    private readonly int[] _sourceLines; // By original position (pc).
    private readonly List<Instruction> _code = [];
    private readonly List<int> _lines = [];
    private readonly int[] _newPcs; // By original position, including the end of the code.
    private readonly List<(int NewPc, int Target)> _jumps = [];
    private readonly Dictionary<int, LongJumps> _longJumpsByTarget = [];
    private int _nextTrampolinePc = TrampolineInterval;
    private int _pc;

    /// <param name="getMaxSize">Returns the most instructions that can replace one.</param>
    public CodeLayout(Prototype function, Func<Instruction, int> getMaxSize)
    {
        _function = function;
        _sourceLines = LineNumbers.Translate(function);
        _newPcs = new int[function.Code.Length + 1];

        // The positions start as upper bounds, from which the jumps that may become long are known in advance.
        for (var pc = 0; pc < function.Code.Length; pc++)
        {
            _newPcs[pc + 1] = _newPcs[pc] + getMaxSize(function.Code[pc]);
        }

        for (var pc = 0; pc < function.Code.Length; pc++)
        {
            var target = pc + 1 + function.Code[pc].SBx;
            if (function.Code[pc].IsJump && Math.Abs(_newPcs[target] - _newPcs[pc]) > MaxShortJump)
            {
                var known = _longJumpsByTarget.GetValueOrDefault(target) ?? new LongJumps(target, target, []);
                _longJumpsByTarget[target] =
                    known with { FirstPc = Math.Min(known.FirstPc, pc), LastPc = Math.Max(known.LastPc, pc) };
            }
        }
    }

    /// <summary>Starts the replacement of an instruction. Call it for each one, in order.</summary>
    public void MoveTo(int pc)
    {
        _pc = pc;
        if (_code.Count >= _nextTrampolinePc
            && _function.Code[pc - 1] is { MaySkipNext: false, HasExtraArgument: false, LeavesOpenResults: false })
        {
            AddTrampolines();
        }

        _newPcs[pc] = _code.Count;
    }

    /// <summary>Appends an instruction. The offset of a jump refers to the original code.</summary>
    public void Add(Instruction instruction)
    {
        if (instruction.IsJump)
        {
            _jumps.Add((_code.Count, Target: _pc + 1 + instruction.SBx));
        }

        Append(instruction);
    }

    /// <summary>Appends a jump within the current replacement, and returns it for <see cref="EndSkip"/>.</summary>
    public int BeginSkip(OpCode opCode, int a)
    {
        Append(Instruction.CreateABx(opCode, a, 0));
        return _code.Count - 1;
    }

    /// <summary>Makes the next instruction the target of a jump from <see cref="BeginSkip"/>.</summary>
    public void EndSkip(int jumpPc) => CollectionsMarshal.AsSpan(_code)[jumpPc].SBx = _code.Count - (jumpPc + 1);

    /// <summary>Returns the position at which the replacement of an instruction starts.</summary>
    public int GetNewPc(int pc) => pc < _function.Code.Length ? _newPcs[pc] : _code.Count;

    /// <summary>Returns the new code, and the line number of each instruction.</summary>
    public (Instruction[] Code, int[] Lines) Finish()
    {
        foreach (var (newPc, target) in _jumps)
        {
            var offset = GetNewPc(target) - (newPc + 1);
            if (Math.Abs(offset) > Instruction.MaxArgSBx)
            {
                var offsets = _longJumpsByTarget[target].Trampolines.Select(trampoline => trampoline - (newPc + 1));
                var reachable = offsets.Where(static candidate => Math.Abs(candidate) <= Instruction.MaxArgSBx);
                offset = offset > 0 ? reachable.Max() : reachable.Min();
            }

            CollectionsMarshal.AsSpan(_code)[newPc].SBx = offset;
        }

        return ([.. _code], [.. _lines]);
    }

    private void Append(Instruction instruction)
    {
        _code.Add(instruction);
        _lines.Add(_sourceLines[_pc]);
    }

    private void AddTrampolines()
    {
        Instruction jump = Instruction.CreateABx(OpCode.Jmp, 0, 0);
        var crossing = _longJumpsByTarget.Where(pair => pair.Value.FirstPc < _pc && _pc <= pair.Value.LastPc).ToList();
        Append(jump with { SBx = crossing.Count }); // Skips the trampolines.
        foreach (var (target, jumps) in crossing)
        {
            jumps.Trampolines.Add(_code.Count);
            _jumps.Add((_code.Count, target));
            Append(jump);
        }

        _nextTrampolinePc = _code.Count + TrampolineInterval;
    }

    /// <summary>The part of the original code that the long jumps to one target cross, and their trampolines.</summary>
    private sealed record LongJumps(int FirstPc, int LastPc, List<int> Trampolines);
}
