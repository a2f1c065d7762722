using KvStore.Node.Redis;
using KvStore.Resp;
using KvStore.Scripting;
using KvStore.Storage;
using Lua;

namespace KvStore.Tests.Redis;

/// <summary>A script that has no room left is stopped before it allocates much, whatever it does.</summary>
public sealed class ScriptAllocationTests : IDisposable
{
    private const int RoomBytes = 100_000;
    private const int MaxAllocatedBytes = 700_000;
    private const int Length = 800_000;
    private const string FullArray = "local t = {} for i = 1, 2^15 do t[i] = i end local k = 2^15 + 1";

    // The array part lacks only its last item, and the item after that is in the hash part.
    private const string AlmostFullArray = "local t = {[2^15 + 1] = 1} for i = 1, 2^15 - 1 do t[i] = i end";

    // The array part has 2,048 items, and the hash part all from 2,050 on.
    private const string GapAfterArray =
        "local t = {} for i = 2050, 2^15 do t[i] = i end for i = 1, 2048 do t[i] = i end";

    // Each function gets each list of arguments. The string s is long, and starts and ends as given.
    private static readonly (string Start, string End, string Arguments)[] Calls =
    [
        ("0x", "", "s"),
        ("\"", "\\n\"", "s"),
        ("-a ", "", "s"),
        ("\u00DB\0\u000C\0\0", "", "s"),
        ("", "", "s, 2, -2"),
        ("^", "", "s, s, s"),
        ("", "", "s, '^1', '%0'"),
        ("", "", "'1', '1', s"),
        ("", "", "'%s', s"),
        ("", "\0", "'s', s"),
        ("", "", "false, s"),
        ("", "", "{s, s}"),
        ("", "", "{[s] = 1}"),
        ("", "", "{1, 2}, s"),
        ("", "", "function() local piece = s s = nil return piece end"),
    ];

    private readonly CommandHarness _store = new();
    private readonly byte[] _longValue = new byte[Length];

    public static TheoryData<string> Functions => [.. ListFunctions(BaseLibrary.Globals, prefix: "")];

    [Theory]
    [MemberData(nameof(Functions))]
    [Trait(Speed.Trait, Speed.Medium)]
    public void Every_library_function_asks_before_it_allocates(string function) => Assert.All(Calls, call =>
        AssertAllocatesLittle(setup: "", $"{function}({call.Arguments})", call.Start, call.End));

    [Theory]
    [InlineData(FullArray, "t[k] = 1")]
    [InlineData(FullArray, "t[32769] = 1")]
    [InlineData(FullArray, "local function f() t[k] = 1 end f()")]
    [InlineData(FullArray, "setmetatable({}, {__newindex = t})[k] = 1")]
    [InlineData(
        "cjson.decode_array_with_array_mt(true) local t = cjson.decode('[]') for i = 1, 2^15 do t[i] = i end",
        "t[#t + 1] = 1")]
    [InlineData(FullArray, "rawset(t, k, 1)")]
    [InlineData(FullArray, "table.insert(t, 1)")]
    [InlineData(FullArray, "table.insert(t, 1, 1)")]
    [InlineData(AlmostFullArray, "t[2^15] = 1")]
    [InlineData(AlmostFullArray, "t[2^15] = nil")]
    [InlineData(AlmostFullArray, "table.insert(t, 1)")]
    [InlineData(GapAfterArray, "t[2049] = 1")]
    [InlineData("local t = {} for i = 2, 2^15 do t[i + 7] = i end", "rawset(t, 8, 1)")]
    [InlineData("local t = {} for i = 1, 7e3 do t[i] = i end", "for i = 1, 20 do _ = {unpack(t)} end")]
    [InlineData("local t = {}", "for i = 3, 14 do t[2^i] = 1 end t[2^13 + 1] = 1 t[2^14 + 1] = 1")]
    [InlineData("", "_ = s .. s")]
    [InlineData("", "_ = _G[s]")]
    [InlineData("", "redis.call('get')")]
    [InlineData("", "error(s, 0)")]
    [InlineData("", "return s")]
    [InlineData("", "return {err = s}")]
    public void An_instruction_or_a_conversion_asks_before_it_allocates(string setup, string work) =>
        AssertAllocatesLittle(setup, work);

    [Fact]
    public void The_size_of_a_table_is_not_underestimated()
    {
        var state = LuaState.Create();
        var allocatedBytesAtStart = GC.GetAllocatedBytesForCurrentThread();
        var table = new LuaTable(2, 0);
        var tableBytes = GC.GetAllocatedBytesForCurrentThread() - allocatedBytesAtStart;
        var estimatedBytes = HeapTracer.Measure(state, [table]) - HeapTracer.Measure(state, []);

        Assert.InRange(estimatedBytes, tableBytes, 2 * tableBytes);
    }

    [Fact]
    public void Measuring_a_table_that_was_filled_backwards_allocates_little()
    {
        var state = LuaState.Create();
        var table = new LuaTable(0, 0);
        for (var i = 100_000; i > 0; i--)
        {
            table[i] = i;
        }

        var allocatedBytesAtStart = GC.GetAllocatedBytesForCurrentThread();
        HeapTracer.Measure(state, [table]);

        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - allocatedBytesAtStart, 0, MaxAllocatedBytes);
    }

    [Theory]
    [InlineData("local s = ('x'):rep(3e5)")]
    [InlineData("local t = {} for i = 1, 160 do t[i] = ARGV[1]:sub(2) end")]
    public void A_script_with_much_memory_leaves_even_the_replication_loop(string source)
    {
        var txn = _store.BeginTransaction();
        var script = Script.GetOrCompile(Encoding.ASCII.GetBytes(source), txn);
        var request = Arguments.Create("EVAL"u8.ToArray(), default, "0"u8.ToArray(), new byte[100_000]);
        txn.Budget.MaxSteps = 1_000_000;

        Assert.Throws<ExecutionInterruptedException>(
            () => ScriptEngine.Run(script, (_, _, _) => Reply.Ok, txn, request, 0, isReadOnly: false));
    }

    [Theory]
    [InlineData("EVAL", "return 1 --PADDING", "0")]
    [InlineData("EVAL", "loadstring((' '):rep(2e5))", "0")]
    [InlineData("SCRIPT", "LOAD", "return 2 --PADDING")]
    [InlineData("FUNCTION", "LOAD", "#!lua name=a\n--PADDING")]
    [InlineData("FUNCTION", "LOAD", "#!lua name=a\nlocal s = ('x'):rep(2e6) for i = 1, 1e5 do end")]
    public void Compiling_and_loading_count_toward_the_memory_of_the_client(params string[] command)
    {
        var txn = _store.BeginTransaction();
        var budget = UnrestrictedCaller.CreateBudget(100 << 20);
        txn.Caller = new UnrestrictedCaller { Budget = budget };
        var peakBytes = 0L;
        txn.Budget.Checkpoint = () => peakBytes = Math.Max(peakBytes, budget.UsedBytes);
        var request = Arguments.Create([.. command.Select(argument =>
            Encoding.ASCII.GetBytes(argument.Replace("PADDING", new string('x', 200_000), StringComparison.Ordinal)))]);

        HandlerLimits.Run(((ScriptCommand)BuiltInCommands.Table.Find(request[0].Span)!).Handler, txn, request);

        Assert.InRange(peakBytes, 3_000_000, long.MaxValue);
    }

    [Theory]
    [InlineData(2_000)]
    [InlineData(50_000)]
    public void A_shared_thread_converts_few_characters_between_two_charges(int length)
    {
        var txn = _store.BeginTransaction();
        txn.Budget.MaxSteps = 1_000_000;
        var state = LuaState.Create();
        var function = LuaFactory.CreateFunction("new", call => call.Return(call.CreateString(new char[length])));
        var context = new ScriptContext(txn, static (_, _, _) => 0, new ScriptMemory(txn));
        context.Attach(state, new LuaTable());

        LuaCall.GetResult(state.CallAsync(function, [], TestRun.Token));
        ScriptContext.Detach();

        Assert.InRange(context.InstructionsPerHook * length, length, 300_000);
    }

    [Fact]
    public void A_function_that_charges_nothing_is_charged_when_it_returns()
    {
        var txn = _store.BeginTransaction();
        var state = LuaState.Create();
        var function = LuaFactory.CreateFunction("new", static call => call.Return(new string('x', Length)));
        new ScriptContext(txn, static (_, _, _) => 0, new ScriptMemory(txn)).Attach(state, new LuaTable());

        LuaCall.GetResult(state.CallAsync(function, [], TestRun.Token));
        ScriptContext.Detach();

        Assert.InRange(txn.Budget.Steps, 300, long.MaxValue);
    }

    [Fact]
    public void A_long_compilation_can_be_killed()
    {
        var txn = _store.BeginTransaction();
        var caller = new UnrestrictedCaller();
        txn.Caller = caller;
        var checksWhileCompiling = 0;
        txn.Budget.Checkpoint = () =>
        {
            // RunningScripts adds its own check. The first call precedes the parser.
            if (!txn.Budget.Checkpoint!.HasSingleTarget && ++checksWhileCompiling == 2)
            {
                Assert.True(caller.RunningScripts.Kill(isFunction: false));
            }
        };

        Assert.Throws<ExecutionAbortedException>(
            () => Script.GetOrCompile(Encoding.ASCII.GetBytes("return 'killed'".PadRight(20_000)), txn));
    }

    [Fact]
    public void The_descriptions_of_functions_count_toward_the_read_limit()
    {
        const string Library = """
            #!lua name=a
            local text = ('x'):rep(1e4)
            for i = 1, 100 do redis.register_function{function_name = 'f' .. i, callback = next, description = text} end
            """;
        _store.Run("FUNCTION", "LOAD", Library);

        _store.Run("FUNCTION", "LIST");

        Assert.InRange(ExecutionBudget.MinLimitBytes - _store.RemainingReadBytes, 1_000_000, 3_000_000);
    }

    public void Dispose() => _store.Dispose();

    private static IEnumerable<string> ListFunctions(LuaTable library, string prefix) => library.SelectMany(member =>
        member.Value.Type == LuaValueType.Function ? [$"{prefix}{member.Key}"]
        : Metatables.Find(member.Value, "__index") is { } content
            ? ListFunctions(content.Read<LuaTable>(), $"{member.Key}.")
            : []);

    private void AssertAllocatesLittle(string setup, string work, string start = "", string end = "")
    {
        var txn = _store.BeginTransaction();
        var source = $"local s, _ = ARGV[1] {setup} redis.call('mark') {work}";
        var script = Script.GetOrCompile(Encoding.ASCII.GetBytes(source), txn);
        var text = Encoding.Latin1.GetBytes(start.PadRight(setup.Length == 0 ? Length : 0, '1') + end);
        var request = Arguments.Create("EVAL"u8.ToArray(), default, "0"u8.ToArray(), text);
        var memory = new ScriptMemory(txn);
        var allocatedBytesAtMark = 0L;

        var failure = Record.Exception(() => ScriptEngine.Run(
            script, (_, call, _) => Execute(call), txn, request, 0, isReadOnly: false, memory: memory));

        Assert.InRange(GC.GetAllocatedBytesForCurrentThread() - allocatedBytesAtMark, 0, MaxAllocatedBytes);
        Assert.True(failure is null or ExecutionAbortedException, $"{failure}");

        Reply Execute(Arguments call)
        {
            if (!call.Is(0, "MARK"u8))
            {
                return _longValue;
            }

            var limitBytes = memory.Bytes + RoomBytes;
            allocatedBytesAtMark = GC.GetAllocatedBytesForCurrentThread();
            txn.Budget.Checkpoint = () =>
            {
                if (memory.Bytes > limitBytes)
                {
                    throw new ExecutionAbortedException("OOM");
                }
            };
            return Reply.Ok;
        }
    }
}
