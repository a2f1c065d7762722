using Lua;
using Lua.Runtime;

namespace KvStore.Scripting;

/// <summary>Replaces the instructions whose Lua-CSharp implementation does not suit Redis scripts.</summary>
/// <remarks>
/// <list type="bullet">
/// <item><c>a .. b</c>, <c>#a</c>, <c>a % b</c> and <c>...</c> become calls of the <see cref="LuaOperators"/>.</item>
/// <item><c>a[b] = c</c> first charges the <see cref="TableGrowth"/> if <c>b</c> is a large number.</item>
/// <item>
/// A tail call stays one only if it calls a local function, or one in a local table of such functions. It may
/// otherwise call a library function, whose error would not know the caller's line.
/// </item>
/// <item>
/// A vararg function declares at most two parameters, and a prologue loads the rest, because the interpreter cannot
/// call an iterator with fewer arguments than it declares. One that never uses <c>...</c> becomes an ordinary function.
/// </item>
/// <item>A <c>for</c> loop has its operands converted, unless they are numbers and its step is not 0.</item>
/// </list>
/// </remarks>
/// <param name="isOwnUpValue">Whether each upvalue seems to be a function or table of the script's own.</param>
internal sealed class BytecodeRewriter(Prototype function, bool[] isOwnUpValue, Action? checkpoint)
{
    private const int MaxVarArgParameters = 2;

    // Calling an operator or an iterator needs up to four registers beyond those of the original code.
    private const int ScratchRegisters = 4;

    // An assignment becomes the most instructions, apart from a concatenation, which moves each operand.
    private const int MaxReplacementSize = 11;

    private const int InstructionsPerCheckpoint = 1 << 10;

    private readonly CodeLayout _layout = new(function, GetMaxSize);
    private readonly List<LuaValue> _addedConstants = [];
    private readonly Prototype[] _children = new Prototype[function.ChildPrototypes.Length];
    private readonly bool[] _isOwnRegister = new bool[function.MaxStackSize + ScratchRegisters];
    private readonly bool[] _isNumberRegister = new bool[function.MaxStackSize + ScratchRegisters]; // Only if certain.
    private readonly HashSet<int> _jumpTargets = [];
    private readonly int _scratch = function.MaxStackSize;
    private readonly bool _usesVarArgs = function.Code.ToArray().Any(static code => code.OpCode == OpCode.VarArg);

    private int ParameterCount => Math.Min(function.ParameterCount, _usesVarArgs ? MaxVarArgParameters : int.MaxValue);

    private int UndeclaredParameterCount => function.ParameterCount - ParameterCount;

    /// <summary>Rewrites a chunk that is within the limits of Lua 5.1, and all functions nested in it.</summary>
    /// <param name="checkpoint">Called regularly, and throws to end the work.</param>
    public static Prototype Rewrite(Prototype chunk, Action? checkpoint) =>
        new BytecodeRewriter(chunk, new bool[chunk.UpValues.Length], checkpoint).Rewrite();

    private static int GetMaxSize(Instruction instruction) =>
        MaxReplacementSize + (instruction.OpCode == OpCode.Concat ? instruction.C - instruction.B : 0);

    // Only constants are restored. Variables keep their suffix, because the interpreter gives _ENV a meaning.
    private static LuaValue RestoreName(LuaValue constant) =>
        constant.TryRead<string>(out var text) ? SourceTranslator.RestoreName(text) : constant;

    private Prototype Rewrite()
    {
        AddPrologue();
        var original = MultipleAssignments.Repair(function);
        for (var pc = 0; pc < original.Length; pc++)
        {
            if (pc % InstructionsPerCheckpoint == 0)
            {
                checkpoint?.Invoke();
            }

            var instruction = original[pc];
            _layout.MoveTo(pc);
            if (_jumpTargets.Remove(pc))
            {
                Array.Clear(_isNumberRegister); // As after "a or 1", a register can have one of several values.
            }

            Replace(instruction, pc);
            if (instruction.IsJump)
            {
                _jumpTargets.Add(pc + 1 + instruction.SBx);
            }

            var (first, count) = instruction.WrittenRegisters;
            _isNumberRegister.AsSpan(first, count).Fill(ProducesNumber(instruction));
            _isOwnRegister.AsSpan(first, count).Fill(ProducesOwnValue(instruction));
            if (instruction is { OpCode: OpCode.SetTable, C: <= Instruction.MaxIndexRK })
            {
                _isOwnRegister[instruction.A] &= _isOwnRegister[instruction.C]; // As in "{call = redis.call}".
            }

            if (instruction.OpCode == OpCode.Closure)
            {
                RewriteChild(instruction.Bx);
            }
        }

        var (code, lines) = _layout.Finish();
        var locals = Array.ConvertAll(
            function.LocalVariables.ToArray(),
            local => local with { StartPc = _layout.GetNewPc(local.StartPc), EndPc = _layout.GetNewPc(local.EndPc) });
        return new Prototype(
            function.ChunkName,
            function.LineDefined,
            function.LastLineDefined,
            ParameterCount,
            _scratch + ScratchRegisters,
            _usesVarArgs,
            [.. Array.ConvertAll(function.Constants.ToArray(), RestoreName), .. _addedConstants],
            code,
            _children,
            lines,
            locals,
            function.UpValues.ToArray());
    }

    // A local without a value is taken for the forward declaration of a function.
    private bool ProducesOwnValue(Instruction instruction) => instruction.OpCode switch
    {
        OpCode.Closure or OpCode.NewTable or OpCode.LoadNil => true,
        OpCode.Move or OpCode.GetTable => _isOwnRegister[instruction.B],
        OpCode.GetUpVal or OpCode.GetTabUp => isOwnUpValue[instruction.B],
        _ => false,
    };

    private void RewriteChild(int index)
    {
        var child = function.ChildPrototypes[index];
        var isOwnInChild = Array.ConvertAll(
            child.UpValues.ToArray(), upValue => (upValue.IsLocal ? _isOwnRegister : isOwnUpValue)[upValue.Index]);
        _children[index] = new BytecodeRewriter(child, isOwnInChild, checkpoint).Rewrite();
    }

    private void AddPrologue()
    {
        if (UndeclaredParameterCount > 0)
        {
            Add(OpCode.VarArg, ParameterCount, UndeclaredParameterCount + 1);
        }
        else if (ParameterCount > 0)
        {
            // Raises the top of the stack above omitted parameters, which a metamethod's call would overwrite.
            Add(OpCode.Move, ParameterCount - 1, ParameterCount - 1);
        }
    }

    private void Replace(Instruction instruction, int pc)
    {
        var a = instruction.A;
        switch (instruction.OpCode)
        {
            case OpCode.Concat:
                CallConcatOperator(a, first: instruction.B, last: instruction.C);
                break;
            case OpCode.Len:
                CallOperator(LuaOperators.LengthOperator, a, instruction.B);
                break;
            case OpCode.Mod:
                CallOperator(LuaOperators.ModuloOperator, a, instruction.B, instruction.C);
                break;
            case OpCode.SetTable or OpCode.SetTabUp when MayBeLargeIndex(instruction.B):
                CallGrowthOperator(instruction);
                _layout.Add(instruction);
                break;
            case OpCode.VarArg:
                CallVarArgOperator(a, resultCount: instruction.B - 1);
                break;
            case OpCode.TailCall when !_isOwnRegister[a] || function.LineDefined == 0: // A chunk does not recurse.
                Add(OpCode.Call, a, instruction.B, 0);
                break;
            case OpCode.ForPrep when _isNumberRegister.AsSpan(a, 3).Contains(false) || !HasNonZeroStep(pc):
                CallLoopOperator(a);
                _layout.Add(instruction);
                break;
            default:
                _layout.Add(instruction);
                break;
        }
    }

    // The operands are temporaries. They shift up by one to make room for the operator.
    private void CallConcatOperator(int target, int first, int last)
    {
        for (var register = last; register >= first; register--)
        {
            Add(OpCode.Move, register + 1, register);
        }

        LoadConstant(first, LuaOperators.ConcatOperator);
        AddCall(first, argumentCount: last - first + 1, resultCount: 1, target);
    }

    private void CallOperator(LuaFunction implementation, int target, params ReadOnlySpan<int> operands)
    {
        LoadConstant(_scratch, implementation);
        for (var i = 0; i < operands.Length; i++)
        {
            LoadOperand(_scratch + 1 + i, operands[i]);
        }

        AddCall(_scratch, operands.Length, resultCount: 1, target);
    }

    // A call would cost several times the assignment, so most keys skip it. FORLOOP with a step of 0 is the only
    // comparison that accepts any type: it reads what is no number as 0 or 1.
    private void CallGrowthOperator(Instruction store)
    {
        LoadOperand(_scratch, store.B);
        LoadConstant(_scratch + 1, TableGrowth.MaxSmallIndex);
        Add(OpCode.LoadNil, _scratch + 2, 0);
        var skip = _layout.BeginSkip(OpCode.ForLoop, _scratch);
        LoadConstant(_scratch, LuaOperators.GrowthOperator);
        Add(store.OpCode == OpCode.SetTabUp ? OpCode.GetUpVal : OpCode.Move, _scratch + 1, store.A);
        LoadOperand(_scratch + 2, store.B);
        AddCall(_scratch, argumentCount: 2, resultCount: 0, target: _scratch);
        _layout.EndSkip(skip);
    }

    private void CallLoopOperator(int first)
    {
        const int Count = 3;
        LoadConstant(_scratch, LuaOperators.LoopOperator);
        for (var i = 0; i < Count; i++)
        {
            Add(OpCode.Move, _scratch + 1 + i, first + i);
        }

        AddCall(_scratch, Count, Count, target: _scratch);
        for (var i = 0; i < Count; i++)
        {
            Add(OpCode.Move, first + i, _scratch + i);
        }
    }

    private void CallVarArgOperator(int target, int resultCount)
    {
        // A call overwrites the registers above its own. Only a single value can have a target below one in use.
        var register = resultCount == 1 ? _scratch : target;
        LoadConstant(register, LuaOperators.VarArgOperator);
        LoadConstant(register + 1, UndeclaredParameterCount);
        AddCall(register, argumentCount: 1, resultCount, target);
    }

    private bool MayBeLargeIndex(int operand) => !Instruction.IsConstant(operand)
        || (LuaConvert.IsNumber(function.Constants[Instruction.ConstantIndex(operand)], out var index)
            && index > TableGrowth.MaxSmallIndex);

    private bool ProducesNumber(Instruction instruction) => instruction.OpCode == OpCode.Len
        || (instruction.OpCode == OpCode.LoadK && function.Constants[instruction.Bx].Type == LuaValueType.Number);

    // The step is loaded last.
    private bool HasNonZeroStep(int loopPc) => function.Code[loopPc - 1] is { OpCode: OpCode.LoadK } load
        && LuaConvert.IsNumber(function.Constants[load.Bx], out var step)
        && step != 0;

    // CALL encodes both counts plus one. A result count of -1 keeps all results.
    private void AddCall(int register, int argumentCount, int resultCount, int target)
    {
        Add(OpCode.Call, register, argumentCount + 1, resultCount + 1);
        if (register != target)
        {
            Add(OpCode.Move, target, register);
        }
    }

    private void LoadOperand(int register, int operand) => _layout.Add(Instruction.IsConstant(operand)
        ? Instruction.CreateABx(OpCode.LoadK, register, Instruction.ConstantIndex(operand))
        : Instruction.CreateABC(OpCode.Move, register, operand, 0));

    private void LoadConstant(int register, LuaValue value)
    {
        if (!_addedConstants.Contains(value))
        {
            _addedConstants.Add(value);
        }

        var index = function.Constants.Length + _addedConstants.IndexOf(value);
        if (index <= Instruction.MaxArgBx)
        {
            _layout.Add(Instruction.CreateABx(OpCode.LoadK, register, index));
            return;
        }

        Add(OpCode.LoadKX, register, 0);
        _layout.Add(Instruction.CreateAx(OpCode.ExtraArg, index));
    }

    private void Add(OpCode opCode, int a, int b, int c = 0) => _layout.Add(Instruction.CreateABC(opCode, a, b, c));
}
