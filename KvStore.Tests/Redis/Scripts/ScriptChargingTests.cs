using System.Reflection;
using KvStore.Node.Redis;
using KvStore.Resp;
using KvStore.Scripting;
using KvStore.Storage;

namespace KvStore.Tests.Redis;

/// <summary>A script is charged while it works, because it can be stopped only when it is charged.</summary>
public sealed class ScriptChargingTests
{
    private const string LongStrings = "local a, b, t = ('0'):rep(4e6), ('0'):rep(4e6), {x = 1}";
    private const string Numbers = "local t = {} for i = 1, 2e4 do t[i] = i end";

    /// <summary>
    /// A setup, the work, and the least that the work must be charged. A function that is charged for its result is
    /// made to fail just before it returns.
    /// </summary>
    public static TheoryData<string, string, int> Work { get; } = new()
    {
        // Too few instructions to be charged for their number.
        { LongStrings, Repeat("_ = a == b", 40), 100 },
        { LongStrings, Repeat("_ = a < b", 40), 100 },
        { LongStrings, Repeat("_ = t[a]", 20), 100 },
        { LongStrings, Repeat("_ = a + 1", 10), 100 },
        { LongStrings, Repeat("rawequal(a, b)", 40), 100 },
        { "local a, t = ARGV[1], {x = 1}", Repeat("_ = t[a]", 40), 100 },
        { "local a, t = redis.call('get'), {x = 1}", Repeat("_ = t[a]", 40), 100 },
        { "local t = {} for i = 1, 1e6 do t[i] = i end for i = 1, 1e6 do t[i] = nil end", Repeat("next(t)", 40), 100 },

        { "local a, t = ('a'):rep(1e4), {} for i = 1, 90 do t = setmetatable({}, {__index = t}) end", "_ = t[a]", 900 },
        { "local a, b = ('ab'):rep(2e5), ('ab'):rep(2e3)", "a:find(b .. 'ba' .. b, 1, true)", 1_500 },
        { "local a, set = ('a'):rep(100), '[' .. ('b'):rep(1e4) .. ']'", "a:find(set)", 1_000 },
        { "local a = ('a'):rep(2e4)", "a:find('^(a*)%1b')", 1_000 },
        { "local a = ('a'):rep(900)", Repeat("a:gsub('', '')", 30), 100 },
        { "local a, b = ('a'):rep(100), ('%1'):rep(1e4)", "a:gsub('(b?)', b)", 1_000 },
        { "local a = ('a'):rep(1e5) .. '%'", "pcall(string.format, a)", 100 },
        { "local a = ('0'):rep(1e5)", "math.max(a, a, a, a)", 500 },
        { "local a = ('0'):rep(1e5)", "tonumber(a, 2)", 100 },
        { "local a = ('a'):rep(1e5)", "redis.sha1hex(a)", 100 },
        { "local a = (' '):rep(1e5)", "struct.size(a)", 100 },
        { "local a = ('a'):rep(1e5)", "pcall(cjson.encode, {a, next})", 100 },
        { Numbers + " t[#t] = next", "pcall(cjson.encode, t)", 500 },
        { Numbers + " t[#t] = next", "pcall(table.concat, t)", 500 },
        { "local a = '[' .. ('1,'):rep(2e4) .. '1]'", "cjson.decode(a)", 500 },
        { Numbers + " local a = cmsgpack.pack(t)", "cmsgpack.unpack(a)", 500 },
        { Numbers, "table.foreach(t, math.randomseed)", 500 },
        { "local t = {} for i = 1, 20 do t[i] = ('a'):rep(5e4) end", "table.sort(t)", 100 },
        { "", "_ = redis.call('lrange')", 500 }, // Only a reply that the script can use is converted.
    };

    public static TheoryData<string, string> Replies => ScriptTests.Replies;

    [Theory]
    [MemberData(nameof(Work))]
    public void Work_is_charged_before_the_script_goes_on(string setup, string work, int minSteps)
    {
        // Windows counts CPU time in ticks of 16 ms, so short work is charged only in some of the runs.
        var runs = Enumerable.Range(0, OperatingSystem.IsWindows() ? 100 : 1);

        Assert.Contains(runs.Select(_ => CountSteps(setup, work)), steps => steps >= minSteps);
    }

    [Theory]
    [MemberData(nameof(Replies))]
    public void A_script_that_is_charged_after_every_instruction_has_the_same_reply(string script, string reply)
    {
        using var store = new CommandHarness();
        var txn = store.BeginTransaction();
        var request = Arguments.Create([.. "EVAL script 2 k1 k2 a 2".Split(' ').Select(Encoding.UTF8.GetBytes)]);

        // Building a string charges the script, which finds its memory so large that it counts every instruction.
        var compiled = Script.GetOrCompile(Encoding.UTF8.GetBytes($"string.rep('x', 2e3) {script}"), txn);
        var memory = new ScriptMemory(txn);
        memory.Hold(4L << 30);

        var actual = ScriptEngine.Run(
            compiled, ScriptCommands.ExecuteFromScript, txn, request, keyCount: 2, isReadOnly: false, memory: memory);

        Assert.Equal(reply, CommandHarness.Format(actual));
    }

    [Fact]
    public void A_search_is_charged_only_for_the_text_up_to_its_match()
    {
        using var store = new CommandHarness();
        const string Source = "local a = ('a'):rep(1e6) for i = 1, 2e3 do a:find('a', i, true) end return 1";
        Assert.Equal(":1", store.Run("EVAL", Source, "0"));
    }

    [Fact]
    public void The_length_of_a_very_sparse_table_is_an_index_that_is_followed_by_nil()
    {
        using var store = new CommandHarness();
        const string Source =
            "local t = {} for i = 26, 0, -1 do t[17 * 2^i] = 1 end for i = 1, 16 do t[i] = 1 end return #t";
        Assert.Equal(":17", store.Run("EVAL", Source, "0"));
    }

    [Fact]
    public void Loaded_source_has_the_size_limit_of_a_script()
    {
        using var store = new CommandHarness();
        Assert.Contains(
            "the script is too long to compile: 160000000 bytes",
            store.Run("EVAL", "return select(2, loadstring((' '):rep(1e7)))", "0"),
            StringComparison.Ordinal);
    }

    [Fact]
    public void A_long_source_is_not_compiled_on_a_shared_thread()
    {
        using var store = new CommandHarness();
        var txn = store.BeginTransaction();
        txn.Budget.MaxSteps = 5_000;
        var source = Encoding.ASCII.GetBytes($"return 1 -- {new string('x', 20_000)}");
        Assert.Throws<ExecutionInterruptedException>(() => Script.GetOrCompile(source, txn));
    }

    [Theory]
    [InlineData("do break end ", 30_001, "more than 30000 breaks")]
    [InlineData("_ = function() end ", 100_000, "too long to compile")]
    public void A_source_that_would_be_too_costly_to_compile_is_refused(string statement, int count, string error)
    {
        using var store = new CommandHarness();
        var reply = store.Run("EVAL", $"while true do {Repeat(statement, count)} end", "0");
        Assert.Contains(error, reply, StringComparison.Ordinal);
    }

    [Fact]
    public void The_compiler_keeps_no_buffers_between_scripts()
    {
        LuaCompiler.Compile("return function() end", timeout: TestRun.Token);

        var builder = Type.GetType("Lua.CodeAnalysis.Compilation.PrototypeBuilder, Lua")!;
        var pool = builder.GetField("pool", BindingFlags.Static | BindingFlags.NonPublic)!.GetValue(null)!;
        Assert.Null(pool.GetType().GetField("root", BindingFlags.Instance | BindingFlags.NonPublic)!.GetValue(pool));
    }

    [Fact]
    public void A_compilation_ends_at_its_timeout() => Assert.Throws<ScriptLimitException>(
        () => LuaCompiler.Compile("return 1", "@user_script", new CancellationToken(canceled: true)));

    private static long CountSteps(string setup, string work)
    {
        using var store = new CommandHarness();
        var txn = store.BeginTransaction();

        // Building a string charges the CPU time of the setup.
        var source = $"local _ {setup} string.rep('x', 2e3) redis.call('mark') {work} redis.call('mark')";
        var script = Script.GetOrCompile(Encoding.ASCII.GetBytes(source), txn);
        var argument = new byte[setup.Contains("ARGV", StringComparison.Ordinal) ? 2_000_000 : 0];
        var request = Arguments.Create("EVAL"u8.ToArray(), default, "0"u8.ToArray(), argument);
        var marks = new List<long>();

        var reply = ScriptEngine.Run(script, (_, call, _) => Execute(call), txn, request, 0, isReadOnly: false);

        Assert.Equal(ReplyKind.Null, reply.Kind);
        return marks[1] - marks[0];

        Reply Execute(Arguments call)
        {
            switch (call.GetString(0))
            {
                case "get":
                    return new byte[2_000_000];
                case "lrange":
                    return Enumerable.Repeat<Reply>(1, 20_000).ToArray();
                default:
                    marks.Add(txn.Budget.Steps);
                    return Reply.Ok;
            }
        }
    }

    private static string Repeat(string statement, int count) => string.Join(' ', Enumerable.Repeat(statement, count));
}
