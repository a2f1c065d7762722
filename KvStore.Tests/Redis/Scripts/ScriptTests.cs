namespace KvStore.Tests.Redis;

/// <summary><c>EVAL</c> and <c>SCRIPT</c> reply as Redis does.</summary>
public class ScriptTests : ScriptConformance
{
    private const string ReleaseLock =
        "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0";

    // Extends a lock's TTL if the caller still owns the lock.
    private const string ExtendLock = """
        local token = redis.call('get', KEYS[1])
        if not token or token ~= ARGV[1] then return 0 end
        local left = redis.call('pttl', KEYS[1])
        if left < 0 then left = 0 end
        redis.call('pexpire', KEYS[1], left + ARGV[2])
        return 1
        """;

    // Moves a job from the waiting hash to the active hash, and counts the attempt.
    private const string MoveJob = """
        local job = redis.call('hget', KEYS[1], ARGV[1])
        if not job then return redis.error_reply('NOJOB ' .. ARGV[1]) end
        local data = cjson.decode(job)
        data.attempts = (data.attempts or 0) + 1
        data.keys = #KEYS
        redis.call('hdel', KEYS[1], ARGV[1])
        redis.call('hset', KEYS[2], ARGV[1], cmsgpack.pack(data))
        return { ARGV[1], cjson.encode(data.tags), data.attempts }
        """;

    /// <summary>
    /// Scripts and their replies, given the keys <c>k1</c> and <c>k2</c> and the arguments <c>a</c> and <c>2</c>.
    /// </summary>
    public static TheoryData<string, string> Replies { get; } = new()
    {
        // Lua values converted to replies.
        { "return", "$-1" },
        { "return {1, 2.9, 'x', true, false, 5, nil, 7}", "*6 :1 :2 $1 x :1 $-1 :5" },
        { "return {ok = 'fine'}", "+fine" },
        { "return {{big_number = '12'}, {verbatim_string = {format = 'txt', string = 'x'}}}", "*2 $2 12 $1 x" },
        { "redis.setresp(3) return {true, false}", "*2 :1 :0" },
        { "return redis.error_reply('-why')", "-ERR why" },
        { "return redis.status_reply(1)", "-ERR wrong number or type of arguments" },
        { "return {err = 'CODE why'}", "-CODE why" },
        { "return {ok = 'one\\r\\n+two'}", "+one  +two" },
        { "return redis.status_reply('PONG')", "+PONG" },
        { "return redis.error_reply('why')", "-ERR why" },
        { "return {KEYS[2], ARGV[1], #KEYS, ARGV[2] + 1}", "*4 $2 k2 $1 a :2 :3" },
        { "return '\\233\\0' == string.char(233, 0) and #'é'", ":2" },

        // Command replies converted to Lua values.
        { "return redis.call('set', KEYS[1], ARGV[1])", "+OK" },
        { "return redis.call('set', KEYS[1], ARGV[1]).ok", "$2 OK" },
        { "return {redis.call('get', 'none') == false, redis.call('incr', 'n') + 1}", "*2 :1 :2" },
        { "redis.call('hset', 'h', 'f', 1) return redis.call('hgetall', 'h')", "*2 $1 f $1 1" },
        { "redis.call('hset', 'h', 'f', 1) redis.setresp(3) return redis.call('hgetall', 'h').map.f", "$1 1" },
        {
            "redis.call('mset', 'x', 0.1, 'y', 2^40, 'z', 10 / 2) return redis.call('mget', 'x', 'y', 'z')",
            "*3 $3 0.1 $13 1099511627776 $1 5"
        },

        // Numbers converted to arguments.
        { "redis.call('hset', 'a', 'f', 19.99) return redis.call('hget', 'a', 'f')", "$5 19.99" },
        { "return redis.call('incrby', 'n', -tonumber('0'))", ":0" },
        { "return redis.call('incrby', 'n', 1798000000 * 1e9)", ":1798000000000000000" },
        { "return {redis.call('echo', 2^62), redis.call('echo', 5e18)}", "*2 $19 4611686018427387904 $5 5e+18" },
        { "return {redis.call('echo', 1e-5), redis.call('echo', 1e-7)}", "*2 $7 0.00001 $4 1e-7" },
        { "return redis.call('echo', 932918043618581.8)", "$17 932918043618581.7" },
        { "return {redis.call('echo', -math.huge), redis.call('echo', tonumber('-nan'))}", "*2 $4 -inf $4 -nan" },

        // A string that looks like a number stays a string.
        { "redis.call('set', KEYS[1], '0012e1') return redis.call('get', KEYS[1])", "$6 0012e1" },
        { "local t = {'9', '10'} table.sort(t) return t", "*2 $2 10 $1 9" },
        { "return cjson.encode({['1'] = 'x'})", "$9 {\"1\":\"x\"}" },

        // The cost of building a string is linear in its pieces, so this script stays within the time limit.
        {
            "local t = {} for i = 1, 20000 do t[i] = ('x'):rep(20) end "
                + "return {#table.concat(t), #cjson.encode(t), #cmsgpack.pack(t)}",
            "*3 :400000 :460001 :420003"
        },

        // Numbers behave as in Lua 5.1.
        {
            "return {tostring(10 / 2), 0.1 + 0.2 .. '', 1e15 .. '', 1 / 3 .. '', 7 % -3 .. ''}",
            "*5 $1 5 $3 0.3 $5 1e+15 $16 0.33333333333333 $2 -2"
        },
        { "return {tonumber('0x10'), tonumber(' 5 '), tonumber('z', 36), tonumber('x') == nil}", "*4 :16 :5 :35 :1" },
        { "local a, b = 5.3, -4 return {a % 0.1 .. '', b % 2 .. ''}", "*2 $3 0.1 $1 0" },
        { "return {tonumber('-0x10'), '0x1p4' + 0, tostring('inf' + 0)}", "*3 :-16 :16 $3 inf" },
        { "local top = 'inf' for i = 1, top do if i == 3 then return i end end", ":3" },
        { "local none for i = none and 1 or '-inf', 0 do return tostring(i) end", "$4 -inf" },
        { "for i = 'inf' or 1, 0, '-0x1p1' do return tostring(i) end", "$3 inf" },
        { "math.randomseed(7) return {math.random(100), math.random(100), math.random(100)}", "*3 :27 :69 :27" },
        { "math.randomseed(-1) return {math.random(5, 104), math.random() * 1e6}", "*2 :35 :45311" },
        { "return {unpack({1, 2}), table.getn({1, 2}), select('#', 1, nil)}", "*3 :1 :2 :2" },

        // The standard libraries.
        { "return {('ab'):rep(3), #('ab'):rep(0), ('aB'):upper():reverse()}", "*3 $6 ababab :0 $2 BA" },
        { "return string.format('%q', 'a\\0\\r\"')", "$11 \"a\\000\\r\\\"\"" },
        { "return {('key:12'):match('^(%a+):(%d+)$')}", "*2 $3 key $2 12" },
        { "return {('a b c'):gsub('%s', '_'), (('f(a(b))c'):gsub('%b()', ''))}", "*2 $5 a_b_c $2 fc" },
        { "return {('abc'):find('b', 1, true), (('x=1,y=2'):gsub('(%w)=(%w)', '%2%1'))}", "*2 :2 $5 1x,2y" },
        { "return string.format('%05d|%-4s|%.2f|%x', 42, 'a', 1 / 3, 255)", "$18 00042|a   |0.33|ff" },
        {
            "local t = {3, 1, 2} table.sort(t, function(a, b) return a > b end) return table.concat(t, ',')",
            "$5 3,2,1"
        },
        { "return string.format('%#g|%#x|%+u|%05.2d|%06f', 2, 0, 1, 3, 1 / 0)", "$24 2.00000|0|1|   03|   inf" },
        { "return {('a^a'):gmatch('^a')(), #('a'):gsub('a', '%')}", "*2 $2 ^a :1" },
        { "return #('a'):rep(300):match(('a?'):rep(300))", ":300" },
        { "return {cjson.decode('\"\\\\n\\255\\\\ud83d\\\\ude00\"'):byte(1, -1)}", "*6 :10 :255 :240 :159 :152 :128" },
        { "local s = 'return 4' return load(function() local piece = s s = nil return piece end)()", ":4" },
        { "return {#string.format('%s%c', 'a\\0b', 0), (pcall(string.format, '%.-5f', 1))}", "*2 :1 $-1" },
        { "return select('#', pcall(error, {}))", ":3" },
        { "return getmetatable('').__index == string", ":1" },
        { "return cjson.encode({1, {a = cjson.null}, 'x/\"', {}})", "$25 [1,{\"a\":null},\"x\\/\\\"\",{}]" },
        {
            "local t = cjson.decode('{\"a\":[1,null,\"\\\\u00e9\"]}') return {t.a[1], t.a[2] == cjson.null, t.a[3]}",
            "*3 :1 :1 $2 é"
        },
        { "return {cmsgpack.unpack(cmsgpack.pack(-300, 'x', {1, 2}, 1.5 * 2))}", "*4 :-300 $1 x *2 :1 :2 :3" },
        { "return {struct.unpack('>I2c0', struct.pack('>I2c0', 3, 'abc'))}", "*2 $3 abc :6" },
        { "return {struct.unpack('c3c0', '2.5abc')}", "*2 $2 ab :6" },
        { "return {struct.size('bi'), struct.size('!4bi'), struct.size('c3h')}", "*3 :5 :8 :5" },
        { "return {bit.band(0xff, 0x0f), bit.tohex(255, 4), bit.lshift(1, 31)}", "*3 :15 $4 00ff :-2147483648" },
        { "return redis.sha1hex('')", "$40 da39a3ee5e6b4b0d3255bfef95601890afd80709" },

        // Errors caught by pcall.
        { "return redis.pcall('get')", "-ERR Wrong number of args calling Redis command from script" },
        {
            "return {pcall(redis.call, 'get')}",
            "*2 $-1 $58 ERR Wrong number of args calling Redis command from script"
        },
        { "return type(select(2, pcall(assert, false, {})))", "$6 string" },
        { "return {pcall(function() assert(false, 'why') end)}", "*2 $-1 $18 user_script:1: why" },
        { "return {pcall(function() error('why') end)}", "*2 $-1 $18 user_script:1: why" },
        { "return {pcall(loadstring('error(1)'))}", "*2 $-1 $24 [string \"error(1)\"]:1: 1" },
        { "return {pcall(string.rep)}", "*2 $-1 $54 bad argument #1 to '?' (string expected, got no value)" },
        { "return {xpcall(error, error)}", "*2 $-1 $23 error in error handling" },
    };

    /// <summary>Failing scripts and the beginning of their error replies.</summary>
    public static TheoryData<string, string> Errors { get; } = new()
    {
        { "return x y", "ERR Error compiling script (new function): user_script:1: " },
        { "return foo", "ERR user_script:1: Script attempted to access nonexistent global variable 'foo' script: " },
        { "return io.read()", "ERR user_script:1: Script attempted to access nonexistent global variable 'io'" },
        { "return os.time()", "ERR user_script:1: attempt to call field 'time' (a nil value)" },
        { "return redis.acl_check_cmd('nothing')", "ERR Invalid command passed to redis.acl_check_cmd()" },
        { "foo = 1", "ERR user_script:1: Attempt to modify a readonly table" },
        { "setmetatable(_G, {})", "ERR Attempt to modify a readonly table" },
        { "getmetatable(_G).__index = {}", "ERR user_script:1: Attempt to modify a readonly table" },
        {
            "setmetatable(setmetatable({}, {__metatable = 1}), {})",
            "ERR user_script:1: cannot change a protected metatable"
        },
        {
            "cjson.encode_max_depth(1) return cjson.encode({{}})",
            "ERR user_script:1: Cannot serialise, excessive nesting (2)"
        },
        { "#!lua", "ERR Invalid script shebang" },
        { "#!js\n", "ERR Unexpected engine in script shebang: #!js" },
        { "#!lua x=1\n", "ERR Unknown lua shebang option: x=1" },
        { "#!lua flags=allow-oom,x\n", "ERR Unexpected flag in script shebang: x" },
        {
            "#!lua flags=no-writes\nredis.call('set', 'x', 1)",
            "ERR Write commands are not allowed from read-only scripts."
        },
        { "redis.call = 1", "ERR user_script:1: Attempt to modify a readonly table" },
        { "rawset(string, 'x', 1)", "ERR Attempt to modify a readonly table" },
        { "return 'a' .. nil", "ERR user_script:1: attempt to concatenate a nil value" },
        { "local job = {} return 'a' .. job", "ERR user_script:1: attempt to concatenate local 'job' (a table value)" },
        { "return KEYS.a.b", "ERR user_script:1: attempt to index field 'a' (a nil value)" },
        { "return 1 + ARGV[1]", "ERR user_script:1: attempt to perform arithmetic on field '?' (a nil value)" },
        { "return KEYS < 1", "ERR user_script:1: attempt to compare table with number" },
        { "local job job:run()", "ERR user_script:1: attempt to index local 'job' (a nil value)" },
        { "KEYS.job:run()", "ERR user_script:1: attempt to index field 'job' (a nil value)" },
        { "KEYS:add()", "ERR user_script:1: attempt to call method 'add' (a nil value)" },
        { "local a; (function() a.b = 1 end)()", "ERR user_script:1: attempt to index upvalue 'a' (a nil value)" },
        { "return ('x'):rep()", "ERR user_script:1: bad argument #1 to 'rep' (number expected, got no value)" },
        { "if true then", "ERR Error compiling script (new function): user_script:1: 'end' expected" },
        { "end", "ERR Error compiling script (new function): user_script:1: '<eof>' expected near 'end'" },
        { "local 1", "ERR Error compiling script (new function): user_script:1: '<name>' expected near '1'" },
        { "type(1 end", "ERR Error compiling script (new function): user_script:1: ')' expected near 'end'" },
        {
            "type(1\nend",
            "ERR Error compiling script (new function): user_script:2: ')' expected (to close '(' at line 1) near 'end'"
        },
        { "\nreturn [=", "ERR Error compiling script (new function): user_script:2: invalid long string delimiter" },
        { "return 1..2", "ERR Error compiling script (new function): user_script:1: malformed number near '1..2'" },
        { "::a::", "ERR Error compiling script (new function): user_script:1: unexpected symbol near ':'" },
        { "error({err = 'CODE why'})", "CODE why script: " },
        { "return redis.call()", "ERR Please specify at least one argument for this redis lib call" },
        { "return redis.call('set', 'x', {})", "ERR Lua redis lib command arguments must be strings or integers" },
        { "return redis.call('nosuch')", "ERR Unknown Redis command called from script" },
        { "return redis.call('multi')", "ERR This Redis command is not allowed from script" },
        { "return redis.call('eval', 'return 1', 0)", "ERR This Redis command is not allowed from script" },
        {
            "redis.call('set', 's', 'x') return redis.call('incr', 's')",
            "ERR value is not an integer or out of range script: "
        },
        { "redis.call('set', 's', 'x') return redis.call('hget', 's', 'f')", "WRONGTYPE " },
    };

    [Theory]
    [InlineData("redis.call('INCR', 'n') return redis.call('INCR', 'n')", ":2")]
    [InlineData("local n (function() n = redis.call('INCR', 'n') end)() return n", ":1")]
    [InlineData("local c local function f() return c('INCR', 'n') end c = redis.call f() return f()", ":2")]
    [InlineData("local n = select(2, pcall(redis.call, 'INCR', 'n')) return n", ":1")]
    [InlineData("return setmetatable({}, {__index = function() return redis.call('INCR', 'n') end}).x", ":1")]
    [InlineData("redis.pcall('INCR') return (pcall(function() redis.call('INCR') end)) or 0", ":0")]
    public void A_call_takes_effect_and_raises_errors_whether_or_not_its_result_is_used(string script, string reply) =>
        Assert.Equal(reply, Eval(script));

    [Theory]
    [MemberData(nameof(Replies))]
    public void Replies_match_Redis(string script, string reply)
    {
        Assert.Equal(reply, Run("EVAL", script, "2", "k1", "k2", "a", "2"));
    }

    [Theory]
    [MemberData(nameof(Errors))]
    public void A_failing_script_reports_its_error(string script, string error)
    {
        Assert.StartsWith($"-{error}", Eval(script), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("error('why', 0)")]
    [InlineData("return redis.call()")]
    [InlineData("return call()")]
    [InlineData("local module = {call = call} return module.call()")]
    [InlineData("return setmetatable({}, {}) < 1")]
    public void An_error_reply_ends_with_the_line_that_failed(string statement) => Assert.EndsWith(
        ", on @user_script:3.",
        Eval($"local call = redis.call\nlocal function run()\n{statement} end\nrun()"),
        StringComparison.Ordinal);

    // The lines are those of Redis 8.8.
    [Theory]
    [InlineData("return ('a')\n:upper()\n:missing(\n1)", 3)]
    [InlineData("redis\n.call(\n'missing')", 2)]
    [InlineData("type(function()\nend)(\n1)", 2)]
    [InlineData("local t = {} local function run() return t\n.missing(\n1) end\nrun()", 2)]
    [InlineData("local x return 'a' ..\nx ..\n'b'", 3)]
    [InlineData("local t = {} return 1 +\nt.missing", 2)]
    [InlineData("return {} % tonumber(\n'1'\n)", 3)]
    [InlineData("local t = {} return -t\n.missing", 2)]
    [InlineData("local t = {} return #t\n.missing", 2)]
    [InlineData("local t return t.a +\ntonumber('1')", 1)]
    [InlineData("for _ in 1 do\ntype(1)\nend", 1)]
    public void An_error_in_a_statement_of_several_lines_has_the_same_line_as_in_Redis(string script, int line) =>
        Assert.EndsWith($", on @user_script:{line}.", Eval(script), StringComparison.Ordinal);

    [Fact]
    public void Only_the_owner_can_release_or_extend_a_lock()
    {
        Run("SET", "lock", "me", "NX", "PX", "3000000000");

        Assert.Equal(":0", Run("EVAL", ExtendLock, "1", "lock", "you", "2000000000"));
        Assert.Equal(":1", Run("EVAL", ExtendLock, "1", "lock", "me", "2000000000"));
        Assert.Equal(":1", Eval("return redis.call('pttl', 'lock') > 4e9"));
        Assert.Equal(":0", Run("EVAL", ReleaseLock, "1", "lock", "you"));
        Assert.Equal(":1", Run("EVAL", ReleaseLock, "1", "lock", "me"));
        Assert.Equal(":0", Run("EXISTS", "lock"));
    }

    [Fact]
    public void A_job_moves_between_queues()
    {
        Run("HSET", "waiting", "7", """{"tags":["a","b"]}""");
        Run("SCRIPT", "LOAD", MoveJob);

        Assert.Equal("""*3 $1 7 $9 ["a","b"] :1""", Run("EVAL", MoveJob, "2", "waiting", "active", "7"));

        Assert.Equal(":0", Run("HLEN", "waiting"));
        Assert.Equal("-NOJOB 7", Run("EVAL", MoveJob, "2", "waiting", "active", "7"));
        Assert.Equal(
            ":2", Run("EVAL", "return cmsgpack.unpack(redis.call('hget', KEYS[1], 7)).keys", "1", "active"));
    }

    [Fact]
    public void An_error_aborts_a_script_but_keeps_its_earlier_writes()
    {
        var reply = Eval("redis.call('set', 'x', 1) error('why') redis.call('set', 'y', 1)");
        Assert.StartsWith("-ERR user_script:1: why", reply, StringComparison.Ordinal);
        Assert.Equal("*2 $1 1 $-1", Run("MGET", "x", "y"));
    }

    [Fact]
    public void Loaded_and_evaluated_scripts_are_cached_by_SHA1_until_flushed()
    {
        var sha1 = Run("SCRIPT", "LOAD", "return 'loaded'").Split(' ')[1];
        Assert.Equal(":1", Eval("return 1"));

        Assert.Equal("$6 loaded", Run("EVALSHA", sha1, "0"));
        Assert.Equal("$6 loaded", Run("EVALSHA", sha1.ToUpperInvariant(), "0"));
        Assert.Equal(":1", Run("EVALSHA_RO", "e0e1f9fabfc9d4800c877a703b823ac0578ff8db", "0"));
        Assert.Equal(
            "*3 :1 :1 :0", Run("SCRIPT", "EXISTS", sha1, "e0e1f9fabfc9d4800c877a703b823ac0578ff8db", "x"));
        Assert.Equal("+OK", Run("SCRIPT", "FLUSH"));
        Assert.Equal("-NOSCRIPT No matching script. Please use EVAL.", Run("EVALSHA", sha1, "0"));
    }

    [Theory]
    [InlineData("local s = '' for i = 1, 5000 do s = s .. ('x'):rep(20) end return #s", ":100000")]
    [InlineData("for i = 1, 60000 do redis.call('set', i, i) end return redis.call('dbsize')", ":60000")]
    [InlineData("local t = setmetatable({}, {__concat = function(a, b) return #a end}) return 1 .. 'ab' .. t", "$2 12")]
    public void A_script_may_do_what_it_does_on_Redis(string script, string reply)
    {
        Assert.Equal(reply, Eval(script));
    }

    [Fact]
    public void A_script_may_decode_more_JSON_than_fits_in_memory_at_once()
    {
        const string Source = "local n = 0 for i = 1, 50000 do n = n + #cjson.decode(ARGV[1]).body end return n";
        Assert.Equal(":250000000", Run("EVAL", Source, "0", $$"""{"body": "{{new string('x', 5_000)}}"}"""));
    }

    [Fact]
    public void A_script_may_return_tens_of_thousands_of_hashes()
    {
        Run("HSET", "job", "data", new string('x', 1_000), "delay", "0", "name", "send", "priority", "0");
        const string Source = "local t = {} for i = 1, 30000 do t[i] = redis.call('hgetall', 'job') end return t";

        var reply = Execute("EVAL"u8.ToArray(), Encoding.UTF8.GetBytes(Source), "0"u8.ToArray());

        const string Header = "*30000\r\n";
        var job = Execute("HGETALL"u8.ToArray(), "job"u8.ToArray());
        Assert.StartsWith(Header, Encoding.UTF8.GetString(reply, 0, Math.Min(reply.Length, 200)));
        Assert.Equal(Header.Length + (30_000 * job.Length), reply.Length);
        Assert.Equal(30_000, reply.AsSpan().Count(new ReadOnlySpan<byte>(job)));
    }

    [Theory]
    [InlineData("return select(2, xpcall(run, function() local a, b, c, d, e = 1, 2, 3, 4, 5 return get() end))")]
    [InlineData("pcall(run) local a, b, c, d, e = 1, 2, 3, 4, 5 return get()")]
    public void A_closure_keeps_its_variables_after_an_error_has_unwound_their_function(string body)
    {
        const string Setup = "local get local function fail() error('x') end "
            + "local function run() local n = 42 get = function() return n end fail() end ";

        Assert.Equal(":42", Run("EVAL", Setup + body, "0"));
    }

    [Fact]
    public void A_read_only_script_cannot_write()
    {
        var reply = Run("EVAL_RO", "redis.call('set', 'x', 1)", "0");
        Assert.StartsWith(
            "-ERR Write commands are not allowed from read-only scripts.", reply, StringComparison.Ordinal);
        Assert.Equal("$-1", Run("EVAL_RO", "return redis.call('get', 'x')", "0"));
    }

    [Theory]
    [InlineData("return cjson.encode(cjson.decode('[[],{}]'))", "$7 [[],{}]")]
    [InlineData("cjson.decode_array_with_array_mt('off') return cjson.encode(cjson.decode('[]'))", "$2 {}")]
    [InlineData("return cjson.decode_array_with_array_mt(nil)", ":1")]
    [InlineData("local t = cjson.decode('[1]') t.a = 2 return cjson.encode(t)", "$3 [1]")]
    [InlineData("return getmetatable(cjson.decode('[]')).__is_cjson_array", ":1")]
    [InlineData("return cjson.encode(setmetatable(cjson.decode('[]'), nil))", "$2 {}")]
    [InlineData("return cjson.encode(setmetatable({}, {__is_cjson_array = true}))", "$2 []")]
    [InlineData("return (pcall(function() getmetatable(cjson.decode('[]')).x = 1 end))", "$-1")]
    [InlineData("return (pcall(rawset, getmetatable(cjson.decode('[]')), 'x', 1))", "$-1")]
    [InlineData("return (pcall(cjson.decode_array_with_array_mt, 1))", "$-1")]
    public void Cjson_can_mark_decoded_arrays(string script, string expected)
    {
        Assert.Equal(expected, Eval($"cjson.decode_array_with_array_mt(true) {script}"));
    }

    [Theory]
    [InlineData(1_048_574)]
    [InlineData(1_048_575)]
    [InlineData(1_048_576)]
    public void A_search_finds_a_match_that_spans_a_mebibyte_boundary(int offset)
    {
        var source = $"return (('a'):rep({offset}) .. 'bcd'):find('bcd', 1, true)";
        Assert.Equal($":{offset + 1}", Eval(source));
    }
}
