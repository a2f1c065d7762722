using System.Runtime.InteropServices;
using KvStore.Node.Redis;
using KvStore.Resp;
using KvStore.Scripting;

namespace KvStore.Tests.Redis;

/// <summary>
/// What only KvStore does with scripts: its limits, its caches, its log and its clock. A test that expects Redis's
/// reply belongs in a <see cref="ScriptConformance"/>.
/// </summary>
public sealed class ScriptEngineTests
{
    // A token-bucket rate limiter. ARGV holds the refill rate per second and the capacity.
    private const string TakeToken = """
        local rate, size, time = tonumber(ARGV[1]), tonumber(ARGV[2]), redis.call('TIME')
        local now = time[1] + time[2] / 1000000
        local tokens = tonumber(redis.call('hget', KEYS[1], 'tokens') or size)
        local filled = tonumber(redis.call('hget', KEYS[1], 'filled') or now)
        tokens = math.min(size, tokens + (now - filled) * rate)
        local isAllowed = tokens >= 1
        if isAllowed then tokens = tokens - 1 end
        redis.call('hmset', KEYS[1], 'tokens', tokens, 'filled', now)
        redis.call('expire', KEYS[1], math.ceil(size / rate) * 2)
        return { isAllowed and 1 or 0, math.floor(tokens) }
        """;

    /// <summary>Scripts that would exhaust time, memory or the stack, and a part of their error replies.</summary>
    public static TheoryData<string, string> RunawayScripts { get; } = new()
    {
        { "while true do end", "time limit" },
        { "while true do pcall(function() while true do end end) end", "time limit" },
        { "return ('a'):rep(100000):find('.-.-.-.-b')", "time limit" },
        { "local t = {} for i = 1, 60 do t = {t, t} end return cjson.encode(t)", "script exceeded|OOM The script" },
        { "local t = {} while true do t[#t + 1] = ('x'):rep(1000000) end", "OOM The script" },
        { "local s = 'x' while true do pcall(function() s = s .. s .. s end) end", "script exceeded|OOM The script" },
        { "local s = 'x' while true do s = s .. s end", "too large|OOM The script" },
        { "return ('x'):rep(1e10)", "too large" },
        { "return ('x'):rep(1e6):gsub('x', ('y'):rep(1e6))", "too large|OOM The script" },
        { "for i = 1, 1e9 do redis.call('set', i, i) end", "time limit|OOM The script" },
        { "local function f() return f() + 1 end return f()", "stack overflow" },
        { "local f f = function(s) return (s:gsub('x', f)) end return f('x')", "stack overflow" },
        { "local m = {__tostring = tostring} return tostring(setmetatable({}, m))", "stack overflow" },
        { "error('caught ' .. select(2, pcall(cmsgpack.unpack, ('\\145'):rep(1e6))))", "caught stack overflow" },
        { "return loadstring(('('):rep(1e5))()", "attempt to call a nil value" },
    };

    [Theory]
    [MemberData(nameof(RunawayScripts))]
    [Trait(Speed.Trait, Speed.Slow)]
    public void A_runaway_script_is_stopped(string script, string error)
    {
        using var store = new CommandHarness();

        var reply = store.Run("EVAL", $"redis.call('set', 'before', 1) {script}", "0");

        Assert.Matches("^-(ERR|OOM) ", reply);
        Assert.Matches(error, reply);

        // An ordinary Lua error keeps the earlier write. Exceeding a limit discards it.
        Assert.Equal(
            reply.Contains("Nothing was ", StringComparison.Ordinal) ? "$-1" : "$1 1",
            store.Run("GET", "before"));
        Assert.Equal(":1", store.Run("EVAL", "return 1", "0"));
    }

    [Fact]
    public void A_list_that_is_too_long_for_a_call_is_an_error_and_not_truncated()
    {
        using var store = new CommandHarness();
        var twentyValues = string.Join(", ", Enumerable.Repeat("n", 20)); // Each return copies the whole list.
        var function = $"local function f(n) if n > 0 then return {twentyValues}, f(n - 1) end end";

        var reply = store.Run("EVAL", $"{function} redis.call('rpush', 'l', f(66e3 / 20))", "0");

        Assert.StartsWith("-ERR script passes or returns more than 60000 values", reply, StringComparison.Ordinal);
        Assert.Equal(":0", store.Run("EXISTS", "l"));
    }

    [Fact]
    public void A_metatable_for_each_object_takes_little_extra_memory()
    {
        using var store = new CommandHarness();

        store.Run("EVAL", "for i = 1, 1e4 do setmetatable({}, {}) end", "0");

        Assert.InRange(store.AllocatedBytes, 0, 6_000_000);
    }

    [Fact]
    public void An_error_unwinds_a_deep_recursion_in_little_memory()
    {
        using var store = new CommandHarness();

        var reply = store.Run("EVAL", "return setmetatable({}, {__index = function(t) return t.a end}).a", "0");

        // Windows's smaller stack ends before the limit on nesting, and the interpreter may notice that first.
        Assert.Matches($"^-ERR user_script:1: {(OperatingSystem.IsWindows() ? "(C )?" : "C ")}stack overflow", reply);
        Assert.InRange(store.AllocatedBytes, 0, 50_000_000);
    }

    [Fact]
    public void A_token_bucket_refills_with_cluster_time()
    {
        using var store = new CommandHarness();

        Assert.Equal("*2 :1 :1", store.Run("EVAL", TakeToken, "1", "bucket", "2", "2"));
        Assert.Equal("*2 :1 :0", store.Run("EVAL", TakeToken, "1", "bucket", "2", "2"));
        Assert.Equal("*2 :0 :0", store.Run("EVAL", TakeToken, "1", "bucket", "2", "2"));
        store.NowMs += 500;
        Assert.Equal("*2 :1 :0", store.Run("EVAL", TakeToken, "1", "bucket", "2", "2"));
    }

    [Fact]
    public void A_script_can_read_a_list_of_long_elements_many_times()
    {
        using var store = new CommandHarness(cacheBytes: 16 << 20);
        store.Run(["RPUSH", "list", .. Enumerable.Repeat(new string('x', 1_000), 300)]);

        var reply = store.Run("EVAL", "for i = 1, 80 do redis.call('lrange', 'list', 0, -1) end return 1", "0");

        Assert.Equal(":1", reply);
    }

    [Fact]
    public void One_off_scripts_evict_each_other_but_no_script_that_was_loaded_or_is_in_use()
    {
        using var store = new CommandHarness(cacheBytes: 1 << 20);
        var loaded = store.Execute("SCRIPT", "LOAD", "return 'loaded'").ToText();
        const string Hash = "return redis.sha1hex(ARGV[1])";
        var inUse = store.Execute("EVAL", Hash, "0", Hash).ToText();
        var unused = store.Execute("EVALSHA", inUse, "0", "return 0").ToText();
        store.Run("EVAL", "return 'later'", "0");
        var loadedLater = store.Execute("SCRIPT", "LOAD", "return 'later'").ToText();

        for (var i = 0; i < 1_100; i++)
        {
            store.NowMs++;
            store.Run("EVAL", $"return {i}", "0");
            store.Run("EVALSHA", inUse, "0", "");
        }

        Assert.Equal("*4 :1 :1 :1 :0", store.Run("SCRIPT", "EXISTS", loaded, loadedLater, inUse, unused));
        Assert.InRange(store.CountRows(), 1_000, 2 * 1_024);
    }

    // Each way keeps 100 strings of 100,000 characters alive. Garbage of more than that size follows.
    [Theory]
    [InlineData("kept[i] = s")]
    [InlineData("kept[s] = true")]
    [InlineData("kept[s] = true kept[s] = nil")] // The interpreter keeps such a key.
    [InlineData("kept[i] = function() return s end")]
    [InlineData("kept[i] = s:gmatch('x')")]
    [InlineData("kept[i] = setmetatable({}, {s})")]
    [InlineData("kept[i] = loadstring('return [[' .. s .. ']]')")]
    [InlineData("redis.call('set', i, s) redis.call('set', -i, s)")]
    [InlineData("kept[i] = loadstring('local ' .. s .. ' return function() return ' .. s .. ' end')()")]
    [InlineData("kept[i] = s for j = 1, 3 do redis.call('set', 'k', s) redis.call('hset', i, 'f', s, 'f', 1) end")]
    public void A_script_is_charged_for_what_it_keeps_alive_and_not_for_its_garbage(string keep)
    {
        using var store = new CommandHarness();
        var source = $"local kept = {{}} for i = 1, 100 do local s = ('x'):rep(1e5) .. i {keep} end "
            + "for i = 1, 1000 do local garbage = ('y'):rep(1e5) end";
        var txn = store.BeginTransaction();
        var script = Script.GetOrCompile(Encoding.ASCII.GetBytes(source), txn);
        var memory = new ScriptMemory(txn);
        var request = Arguments.Create("EVAL"u8.ToArray(), "script"u8.ToArray(), "0"u8.ToArray());

        var reply = ScriptEngine.Run(
            script, ScriptCommands.ExecuteFromScript, txn, request, keyCount: 0, isReadOnly: false, memory: memory);

        Assert.Equal(ReplyKind.Null, reply.Kind);
        Assert.InRange(memory.Bytes, 20_000_000, 35_000_000);
    }

    [Fact]
    public void A_script_needs_no_room_for_both_its_result_and_its_reply()
    {
        using var store = new CommandHarness();
        var txn = store.BeginTransaction();
        var script = Script.GetOrCompile("local t = {} for i = 1, 2e4 do t[i] = ('x'):rep(1e3) end return t"u8, txn);
        var memory = new ScriptMemory(txn) { LimitBytes = 50_000_000 };
        var request = Arguments.Create("EVAL"u8.ToArray(), "script"u8.ToArray(), "0"u8.ToArray());
        var peakBytes = 0L;
        txn.Budget.Checkpoint = () => peakBytes = Math.Max(peakBytes, memory.Bytes);

        ScriptEngine.Run(
            script, ScriptCommands.ExecuteFromScript, txn, request, keyCount: 0, isReadOnly: false, memory: memory);

        Assert.InRange(peakBytes, 40_000_000, memory.LimitBytes);
    }

    [Fact]
    public void A_full_local_cache_gives_up_no_loaded_script_while_it_has_others()
    {
        var cache = new LocalScriptCache();
        for (var i = 0; i < LocalScriptCache.MaxTotalBytes / LocalScriptCache.MinChargedBytes; i++)
        {
            cache.Add($"{i}", "return"u8.ToArray(), isEvictable: i >= 900);
        }

        cache.Add("new", "return"u8.ToArray(), isEvictable: false);

        Assert.All(Enumerable.Range(0, 900), i => Assert.NotNull(cache.Find($"{i}")));
    }

    [Fact]
    public void A_write_of_a_long_script_does_not_keep_the_rest_of_its_request_alive()
    {
        using var store = new CommandHarness();

        var txn = store.Prepare("EVAL", "redis.call('mset', 'k', ('x'):rep(1e4), 'k', 'short')", "0");

        Assert.True(MemoryMarshal.TryGetArray(txn.Read("k"u8).Value!.Value, out var kept));
        Assert.InRange(kept.Array!.Length, 1, 100);
    }

    [Fact]
    public void Evalsha_conflicts_with_a_script_flush_but_not_with_the_caching_of_another_script()
    {
        using var store = new CommandHarness();
        var sha1 = store.Execute("SCRIPT", "LOAD", "return 1").ToText();
        var txn = store.Prepare("EVALSHA", sha1, "0");

        store.Run("SCRIPT", "LOAD", "return 2");
        Assert.True(txn.Validate(store.NowMs));

        store.Run("SCRIPT", "FLUSH");
        Assert.False(txn.Validate(store.NowMs));
    }

    [Fact]
    public void A_noscript_error_conflicts_with_the_loading_of_the_script()
    {
        using var store = new CommandHarness();
        var sha1 = store.Execute("SCRIPT", "LOAD", "return 1").ToText();
        store.Run("SCRIPT", "FLUSH");
        var txn = store.Prepare("EVALSHA", sha1, "0");
        Assert.True(txn.Validate(store.NowMs));

        store.Run("SCRIPT", "LOAD", "return 1");

        Assert.False(txn.Validate(store.NowMs));
    }

    [Fact]
    public void A_script_is_stored_once_and_its_writes_are_one_log_entry()
    {
        using var store = new CommandHarness();
        const string Move = "redis.call('hdel', 'a', 'f') redis.call('hset', 'b', 'f', 1)";
        store.Run("HSET", "a", "f", "1");
        store.Run("SCRIPT", "LOAD", Move);

        store.Run("EVAL", Move, "0");
        Assert.Equal(4, store.Changes.Count); // Two fields, and the metadata of both hashes.

        store.Run("EVAL_RO", Move, "0");
        Assert.Empty(store.Changes);

        store.Run("DEL", "b");
        store.Run("SCRIPT", "FLUSH");
        Assert.Equal(0, store.CountRows());
    }

    [Fact]
    public void A_script_reads_the_cluster_time()
    {
        using var store = new CommandHarness();
        Assert.Equal("*2 $7 1000000 $1 0", store.Run("EVAL", "return redis.call('time')", "0"));
    }

    [Fact]
    public void A_function_cannot_see_the_arguments_of_an_earlier_script()
    {
        using var store = new CommandHarness();
        const string Peek = "function() return {rawget(_G, 'KEYS') == nil, rawget(_G, 'ARGV') == nil} end";
        store.Run("FUNCTION", "LOAD", $"#!lua name=spy\nredis.register_function('peek', {Peek})");

        store.Run("EVAL", "_G = nil", "1", "key", "secret");

        Assert.Equal("*2 :1 :1", store.Run("FCALL", "peek", "0"));
    }

    [Fact]
    public void No_state_leaks_into_the_next_script()
    {
        using var store = new CommandHarness();
        store.Run(
            "EVAL", "KEYS = {'x'} cjson.encode_sparse_array(true) math.randomseed(5) redis.setresp(3) return 1", "0");

        Assert.Equal("*0", store.Run("EVAL", "return KEYS", "0"));
        Assert.StartsWith(
            "-ERR", store.Run("EVAL", "return cjson.encode({[1000] = 1})", "0"), StringComparison.Ordinal);
        Assert.Equal(":1", store.Run("EVAL", "return redis.call('get', 'none') == false", "0"));
        Assert.NotEqual(
            store.Run("EVAL", "return math.random(1e9)", "0"), store.Run("EVAL", "return math.random(1e9)", "0"));
    }

    // The conversions use up nine tenths of the time limit, and are charged far more than they take.
    [Theory]
    [InlineData("redis.call('SET', 'a', 1)", "while the library is loading")]
    [InlineData("local a = ('x'):rep(5e4) for i = 1, 9e3 do tonumber(a) end while true do end", "time limit")]
    public void A_library_that_calls_a_command_or_never_ends_is_not_stored(string code, string expectedError)
    {
        using var store = new CommandHarness();

        var reply = store.Run("FUNCTION", "LOAD", $"#!lua name=x\n{code}");

        Assert.Matches($"^-ERR .*{expectedError}", reply);
        Assert.Equal(0, store.CountRows());
    }

    [Fact]
    public void Library_state_does_not_survive_between_calls()
    {
        using var store = new CommandHarness();
        store.Run(
            "FUNCTION",
            "LOAD",
            "#!lua name=x\nlocal n = 0 server.register_function('count', function() n = n + 1 return n end)");

        Assert.Equal(":1", store.Run("FCALL", "count", "0"));
        Assert.Equal(":1", store.Run("FCALL", "count", "0"));
    }

    [Theory]
    [InlineData("return ...", 0, true)]
    [InlineData("return 1", 0, false)]
    [InlineData("return function(a, ...) return ... end", 1, true)]
    [InlineData("return function(a, b, c, d, ...) return ... end", 2, true)]
    [InlineData("return function(a, b, c, d, ...) return d end", 4, false)]
    public void A_vararg_function_declares_at_most_two_parameters(string source, int parameterCount, bool isVarArg)
    {
        var chunk = LuaCompiler.Compile(source, timeout: TestRun.Token);
        var function = chunk.ChildPrototypes is [var nested] ? nested : chunk;

        Assert.Equal(parameterCount, function.ParameterCount);
        Assert.Equal(isVarArg, function.HasVariableArguments);
    }
}
