using KvStore.Scripting;
using Lua;
using Lua.CodeAnalysis;
using Lua.Runtime;

namespace KvStore.Tests.Redis;

/// <summary>The verifier refuses bytecode that leaves its function. None of this hand-made code is ever run.</summary>
public sealed class BytecodeVerifierTests
{
    // Every function here has 8 registers, 2 constants, 1 upvalue and 1 nested function. An operand of 256 or more is
    // a constant, and a jump's second operand is its offset.
    private const int Registers = 8;

    /// <summary>Code that is just valid, the same code one step beyond that, and what is wrong with it.</summary>
    public static TheoryData<string, string, string> Boundaries { get; } = new()
    {
        { "Move 7 7", "Move 8 7", "register" },
        { "Move 7 7", "Move 7 8", "register" },
        { "Move 7 7", "Move 7 256", "register" },
        { "Not 7 7", "Not 7 8", "register" },
        { "Unm 7 7", "Unm 8 7", "register" },
        { "LoadK 7 1", "LoadK 8 1", "register" },
        { "LoadK 7 1", "LoadK 7 2", "constant" },
        { "LoadKX 7; ExtraArg 1", "LoadKX 8; ExtraArg 1", "register" },
        { "LoadKX 7; ExtraArg 1", "LoadKX 7; ExtraArg 2", "constant" },
        { "LoadKX 7; ExtraArg 1", "LoadKX 7", "extra argument" },
        { "LoadKX 7; ExtraArg 1", "Move 0 0; ExtraArg 1", "jump" },
        { "Jmp 0 0; LoadKX 7; ExtraArg 1", "Jmp 0 1; LoadKX 7; ExtraArg 1", "jump" },
        { "LoadBool 7 1 0", "LoadBool 8 1 0", "register" },
        { "LoadBool 7 1 0", "LoadBool 7 1 1", "jump" },
        { "LoadNil 5 2", "LoadNil 5 3", "register" },
        { "NewTable 7", "NewTable 8", "register" },
        { "GetUpVal 7 0", "GetUpVal 8 0", "register" },
        { "GetUpVal 7 0", "GetUpVal 7 1", "upvalue" },
        { "SetUpVal 7 0", "SetUpVal 7 1", "upvalue" },
        { "GetTabUp 7 0 257", "GetTabUp 8 0 257", "register" },
        { "GetTabUp 7 0 257", "GetTabUp 7 1 257", "upvalue" },
        { "GetTabUp 7 0 257", "GetTabUp 7 0 258", "constant" },
        { "GetTable 7 7 7", "GetTable 8 7 7", "register" },
        { "GetTable 7 7 7", "GetTable 7 256 7", "register" },
        { "GetTable 7 7 7", "GetTable 7 7 8", "register" },
        { "Self 6 7 257", "Self 7 7 257", "register" },
        { "Self 6 7 257", "Self 6 8 257", "register" },
        { "Self 6 7 257", "Self 6 7 258", "constant" },
        { "SetTabUp 0 257 7", "SetTabUp 1 257 7", "upvalue" },
        { "SetTabUp 0 257 7", "SetTabUp 0 258 7", "constant" },
        { "SetTabUp 0 257 7", "SetTabUp 0 257 8", "register" },
        { "SetTable 7 7 257", "SetTable 8 7 257", "register" },
        { "Add 7 7 257", "Add 7 8 257", "register" },
        { "Sub 7 7 257", "Sub 7 7 258", "constant" },
        { "Mul 7 7 7", "Mul 8 7 7", "register" },
        { "Div 7 257 7", "Div 7 258 7", "constant" },
        { "Pow 7 7 7", "Pow 7 7 8", "register" },
        { "Eq 1 7 257; Jmp 0 0", "Eq 1 8 257; Jmp 0 0", "register" },
        { "Lt 1 7 257; Jmp 0 0", "Lt 1 7 258; Jmp 0 0", "constant" },
        { "Le 1 7 7; Jmp 0 0", "Le 1 7 7", "jump" },
        { "Test 7; Jmp 0 0", "Test 8; Jmp 0 0", "register" },
        { "Test 7; Jmp 0 0", "Test 7", "jump" },
        { "TestSet 7 7; Jmp 0 0", "TestSet 7 8; Jmp 0 0", "register" },
        { "Jmp 8 0", "Jmp 9 0", "register" },
        { "Jmp 0 0", "Jmp 0 1", "jump" },
        { "Jmp 0 -1", "Jmp 0 -2", "jump" },
        { "Call 7 1 1", "Call 8 1 1", "register" },
        { "Call 5 3 1", "Call 5 4 1", "register" },
        { "Call 5 1 4", "Call 5 1 5", "register" },
        { "Call 5 1 0; Call 4 0 1", "Call 5 1 0; Call 5 0 1", "open results" },
        { "Call 5 1 0; Call 4 0 1", "Call 5 1 0; Call 4 1 1", "open results" },
        { "Call 5 1 0; Call 4 0 1", "Call 5 1 1; Call 4 0 1", "jump" },
        { "Call 5 1 0; SetList 4 0 1", "Call 5 1 0; SetList 5 0 1", "open results" },
        { "Jmp 0 0; Call 5 1 0; Return 5 0", "Jmp 0 1; Call 5 1 0; Return 5 0", "jump" },
        { "TailCall 5 3; Return 5 0", "TailCall 5 4; Return 5 0", "register" },
        { "TailCall 5 3; Return 5 0", "TailCall 5 3; Return 6 0", "open results" },
        { "Return 5 4", "Return 5 5", "register" },
        { "Return 5 4", "Return 5 0", "jump" },
        { "ForPrep 4 0", "ForPrep 5 0", "register" },
        { "ForPrep 4 0", "ForPrep 4 1", "jump" },
        { "ForLoop 4 -1", "ForLoop 5 -1", "register" },
        { "ForLoop 4 -1", "ForLoop 4 -2", "jump" },
        { "TForCall 1 0 1", "TForCall 1 0 2", "register" },
        { "TForLoop 6 -1", "TForLoop 7 -1", "register" },
        { "TForLoop 6 -1", "TForLoop 6 -2", "jump" },
        { "SetList 5 2 1", "SetList 5 3 1", "register" },
        { "SetList 5 2 0; ExtraArg 1", "SetList 5 2 0", "extra argument" },
        { "SetList 5 2 0; ExtraArg 1", "SetList 5 2 0; ExtraArg 0", "list position" },
        { "Closure 7 0", "Closure 8 0", "register" },
        { "Closure 7 0", "Closure 7 1", "function" },
        { "VarArg 5 4", "VarArg 5 5", "register" },
        { "VarArg 5 4", "VarArg 5 0; Return 5 0", "varargs" },
        { "Move 0 0", "Concat 0 0 1", "opcode" },
        { "Move 0 0", "63 0 0", "opcode" },
    };

    [Theory]
    [MemberData(nameof(Boundaries))]
    public void Each_operand_must_be_within_its_bounds(string valid, string invalid, string subject)
    {
        BytecodeVerifier.Verify(Assemble($"{valid}; Return 0 1"));
        AssertRefused(subject, Assemble($"{invalid}; Return 0 1"));
    }

    [Theory]
    [InlineData("", "jump")]
    [InlineData("Move 0 0", "jump")]
    [InlineData("Call 0 1 0", "open results")]
    [InlineData("LoadKX 0; ExtraArg 1", "jump")]
    public void Execution_cannot_run_past_the_last_instruction(string code, string subject) =>
        AssertRefused(subject, Assemble(code));

    [Theory]
    [InlineData(0, 0, "stack size")]
    [InlineData(256, 0, "stack size")]
    [InlineData(Registers, Registers + 1, "parameters")]
    [InlineData(Registers, -1, "parameters")]
    public void The_stack_must_have_room_for_the_parameters(int stackSize, int parameterCount, string subject) =>
        AssertRefused(subject, Assemble("Return 0 1", stackSize, parameterCount));

    [Theory]
    [InlineData(true, Registers, "a")]
    [InlineData(true, -1, "a")]
    [InlineData(false, 1, "a")]
    [InlineData(true, 0, "_ENV")]
    public void A_closure_can_capture_only_what_its_parent_has(bool isLocal, int index, string name)
    {
        var upValue = new UpValueDesc { IsLocal = isLocal, Index = index, Name = name };

        AssertRefused("upvalue", Assemble("Return 0 1", child: CreateLeaf("Return 0 1", upValue)));
    }

    [Fact]
    public void A_chunk_has_only_the_globals_as_an_upvalue() =>
        AssertRefused("upvalue", CreateLeaf("Return 0 1", new UpValueDesc(), new UpValueDesc()));

    [Fact]
    public void Only_a_vararg_function_can_read_varargs() =>
        AssertRefused("varargs", CreateLeaf("VarArg 0 2; Return 0 1"));

    [Fact]
    public void A_nested_function_is_verified_even_if_no_instruction_creates_it() =>
        AssertRefused("register", Assemble("Return 0 1", child: CreateLeaf("Move 8 0; Return 0 1")));

    [Fact]
    public void The_wrapper_of_a_comparison_is_valid() =>
        BytecodeVerifier.Verify(new OperatorFunction("less", static call => call.Return()).WrapComparison().Proto);

    private static void AssertRefused(string subject, Prototype chunk) => Assert.Contains(
        $"invalid code ({subject})",
        Assert.Throws<LuaCompileException>(() => BytecodeVerifier.Verify(chunk)).Message,
        StringComparison.Ordinal);

    private static Prototype Assemble(
        string text, int stackSize = Registers, int parameterCount = 0, Prototype? child = null)
    {
        var code = Parse(text);
        Prototype[] children = [child ?? CreateLeaf("Return 0 1")];
        UpValueDesc[] upValues = [new() { Name = "_ENV", IsLocal = true }];
        var lines = new int[code.Length];
        return new("test", 0, 0, parameterCount, stackSize, true, [1, "a"], code, children, lines, [], upValues);
    }

    private static Prototype CreateLeaf(string text, params UpValueDesc[] upValues)
    {
        var code = Parse(text);
        return new Prototype("test", 1, 1, 0, Registers, false, [], code, [], new int[code.Length], [], upValues);
    }

    private static Instruction[] Parse(string text) =>
        Array.ConvertAll(text.Split("; ", StringSplitOptions.RemoveEmptyEntries), ParseInstruction);

    private static Instruction ParseInstruction(string text)
    {
        var words = $"{text} 0 0".Split(' ');
        var operands = Array.ConvertAll(words[1..], word => int.Parse(word, CultureInfo.InvariantCulture));
        var instruction = new Instruction { OpCode = Enum.Parse<OpCode>(words[0]), A = operands[0] };
        return instruction.OpCode switch
        {
            OpCode.ExtraArg => instruction with { Ax = operands[0] },
            OpCode.LoadK or OpCode.Closure => instruction with { Bx = operands[1] },
            _ when instruction.IsJump => instruction with { SBx = operands[1] },
            _ => instruction with { B = operands[1], C = operands[2] },
        };
    }
}
