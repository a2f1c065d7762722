namespace KvStore.Tests.Redis;

/// <summary>The syntax, assignments, calls, varargs and metamethods behave as in Lua 5.1.</summary>
public class LuaLanguageTests : ScriptConformance
{
    // Describes its arguments, including trailing nils. A table is described by its name.
    private const string Show = """
        local function show(...)
            local parts = {}
            for i = 1, select('#', ...) do
                local value = select(i, ...)
                parts[i] = type(value) == 'table' and rawget(value, 'name') or tostring(value)
            end
            return '(' .. table.concat(parts, ',') .. ')'
        end
        """;

    // With these in its frame, 60,000 calls of a function exceed the 524,288 slots of the stack.
    private const string Locals = "local _, _, _, _, _, _, _, _, _, _";

    private static readonly string[] Names = ["a", "b", "c", "d"];

    /// <summary>Statements that call <c>f</c> with two named tables, and the arguments that it receives.</summary>
    public static TheoryData<string, string> Calls { get; } = new()
    {
        { "f(x, y)", "x,y" },
        { "pcall(f, x, y)", "x,y" },
        { "meta.__call = f x(y)", "x,y" },
        { "for _ in f, x, y do end", "x,y" },
        { "meta.__call = f for _ in x, y, 1 do end", "x,y,1" },
        { "table.foreach({[x] = y}, f)", "x,y" },
        { "table.sort({x, x}, f)", "x,x" },
        { "meta.__add = f local _ = x + y", "x,y" },
        { "meta.__unm = f local _ = -x", "x,x" },
        { "meta.__concat = f local _ = x .. y", "x,y" },
        { "meta.__index = f local _ = x[y]", "x,y" },
        { "meta.__index = f local _ = (function() return x[y] end)()", "x,y" },
        { "meta.__index = f pcall(function() x:m() end)", "x,m" },
        { "meta.__newindex = f x[y] = 1", "x,y,1" },
        { "meta.__newindex = f local _ = (function() x[y] = 1 end)()", "x,y,1" },
        { "meta.__eq = f assert(x ~= y)", "x,y" },
        { "meta.__lt = f assert(not (x < y))", "x,y" },
        { "meta.__le = f assert(not (x <= y))", "x,y" },
        { "meta.__lt = f assert(x <= y)", "y,x" },
        { "meta.__lt = setmetatable({name = 'z'}, {__call = f}) assert(not (x < y))", "z,x,y" },
    };

    [Theory]
    [InlineData("return show(0x10+1, ({5})[0x1], 0XfF .. '', 3., .5e1, 1e999)", "(17,5,255,3,5,inf)")]
    [InlineData(@"return show('\.\x41\z\65', ""\'"", [[\.]], [==[]]]==])", @"(.x41zA,',\.,]])")]
    [InlineData("return show(1--[[\n]]+--[==[]]]==]2, '--' --[ '\n)", "(3,--)")]
    [InlineData("local goto = {goto = 1} function goto:m() return self.goto end return show(goto:m())", "(1)")]
    [InlineData("return show(next({goto = 1}), ({['_ENV'] = 2})._ENV)", "(goto,2)")]
    [InlineData("local _ENV = 5 return (function() return show(_ENV, type(_ENV)) end)()", "(5,number)")]
    [InlineData("return (function(a, ...) if a then end return show(arg.n, arg[2]) end)(1, 2, 3)", "(2,3)")]
    [InlineData("return (function(...) return (function() return show(arg[1]) end)() end)(4)", "(4)")]
    [InlineData("local arg = 1 return (function(...) return show(arg, ...) end)(2)", "(nil,2)")]
    public void The_tokens_are_those_of_Lua_5_1(string statements, string expected) =>
        AssertResult(expected, statements);

    [Theory]
    [InlineData("local t, i = {}, 1 t[i], i = 'a', i + 1 return show(t[1], t[2], i)", "(a,nil,2)")]
    [InlineData("local node = x node.next, node = y, y return show(x.next, y.next, node)", "(y,nil,y)")]
    [InlineData("local t = x; (function() t.next, t = 1, y end)() return show(x.next, y.next)", "(1,nil)")]
    [InlineData("local k, j = 1, 2 x[j or k], x[k], k = j or k, 5, j and k + 2 return show(x[1], x[2], k)", "(5,2,3)")]
    [InlineData("local k = 1 local copy, value = k, 'a' k = 2 x[k] = value return show(x[1], x[2])", "(nil,a)")]
    public void An_assignment_evaluates_its_targets_before_it_changes_any(string statements, string expected) =>
        AssertResult(expected, statements);

    [Theory]
    [InlineData("meta.__eq = show return show(x == nil, x == {}, x == y)", "(false,false,true)")]
    [InlineData("meta.__lt = rawequal return show((pcall(function() return x < 1 end)))", "(false)")]
    [InlineData("meta.__index = setmetatable({name = 'z'}, {__index = show}) return x.k", "(z,k)")]
    [InlineData("meta.__index = {a = 'b'} return (('a'):gsub('.', x))", "b")]
    [InlineData("meta.__lt = function(a, b) return a.name > b.name end y = {x, y} table.sort(y) return y[1].name", "y")]
    [InlineData(
        "meta.__index = function(...) error('a', 2) end\nreturn select(2, pcall(function() return x.k end))",
        "user_script:12: a")]
    public void A_metamethod_is_chosen_as_in_Lua_5_1(string statements, string expected) =>
        AssertResult(expected, statements);

    [Fact]
    public void A_method_can_be_found_by_a_metamethod_that_grows_the_stack() => AssertResult(
        "(x,7)",
        """
        local function descend(n) return n > 0 and 1 + descend(n - 1) or 0 end
        meta.__index = function() descend(10000) return show end
        return (x:m(7))
        """);

    // A script is stopped once one frame has more than 60,000 values.
    [Fact]
    public void A_loop_of_comparisons_does_not_fill_the_stack() =>
        AssertResult("done", "meta.__lt = rawequal for i = 1, 7e4 do if x < x then end end return 'done'");

    [Theory]
    [InlineData($"local function f(n) {Locals} if n > 0 then return f(n - 1) end end")]
    [InlineData(
        $"local f, g function f(n) {Locals} return g(n) end "
            + $"function g(n) {Locals} if n > 0 then return f(n - 1) end end")]
    [InlineData($"local m = {{}} function m.f(n) {Locals} if n > 0 then return m.f(n - 1) end end local f = m.f")]
    public void A_tail_call_of_a_local_function_needs_no_stack(string function) =>
        AssertResult("done", $"{function} f(6e4) return 'done'");

    [Theory]
    [InlineData("1, 2, 0", "()")]
    [InlineData("1, 2, '0'", "()")]
    [InlineData("1, 2, x and 0 or 1", "()")]
    [InlineData("0, -1, 0", "(0,0)")]
    [InlineData("0, 0, 0", "(0,0)")]
    public void A_loop_with_a_step_of_0_counts_down(string range, string expected) => AssertResult(
        expected, $"for i = {range} do x[#x + 1] = i if #x == 2 then break end end return show(unpack(x))");

    [Theory]
    [MemberData(nameof(Calls))]
    public void A_vararg_function_gets_its_arguments_however_it_is_called(string statement, string arguments) =>
        AssertArguments(statement, arguments);

    [Theory]
    [InlineData("meta.__lt = function(...) return #{...} == 2 end return show(x < y, x <= y)", "(true,false)")]
    [InlineData("meta.__index = function(...) return select(2, ...), 0 end return show(x.k, x.l)", "(k,l)")]
    [InlineData("meta.__index = function() return show end local s = x:m(1) return s", "(x,1)")]
    [InlineData("meta.__index = function(...) return ... and show end local s = x:m(1) return s", "(x,1)")]
    [InlineData(
        "meta.__index = function(_, ...) error(..., 0) end return show(pcall(function() return x.k end))", "(false,k)")]
    public void A_metamethod_gives_its_outcome_to_the_expression(string statements, string expected) =>
        AssertResult(expected, statements);

    [Theory]
    [InlineData("return show(...)", "(1,nil,3)", "()")]
    [InlineData("return show(0, ...)", "(0,1,nil,3)", "(0)")]
    [InlineData("return show(..., 0)", "(1,0)", "(nil,0)")]
    [InlineData("return show((...))", "(1)", "(nil)")]
    [InlineData("return ...", "1,nil,3", "")]
    [InlineData("return 0, ...", "0,1,nil,3", "0")]
    [InlineData("local t = {...} return show(table.maxn(t), t[1], t[4])", "(3,1,nil)", "(0,nil,nil)")]
    [InlineData("local p, q, r, s = ... return show(p, q, r, s)", "(1,nil,3,nil)", "(nil,nil,nil,nil)")]
    [InlineData("local p, q = 7, 8 p = ... return show(p, q)", "(1,8)", "(nil,8)")]
    [InlineData("local p = 7, ... return show(p)", "(7)", "(7)")]
    [InlineData("return show(false or ..., ...)", "(1,1,nil,3)", "(nil)")]
    [InlineData("local s = '' while #s < 3 do s = s .. select('#', ...) end return s", "333", "000")]
    public void Varargs_are_exactly_the_extra_arguments(string body, string withThree, string withNone)
    {
        // Each of these leaves temporaries above the registers in use.
        string[] preambles =
        [
            "",
            "local n = #x.name",
            "local s = x.name .. 1 .. 2 .. 3 .. 4 .. 5 .. 6",
            "do local p, q, r, s, t, u, v, w = 1, 2, 3, 4, 5, 6, 7, 8 end",
            "for i = 1, 2 do local p, q, r = i, i, i end",
        ];
        foreach (var preamble in preambles)
        {
            for (var namedCount = 0; namedCount <= Names.Length; namedCount++)
            {
                var function = $"local function f({ListParameters(namedCount)}) {preamble} {body} end";
                var named = string.Concat(Enumerable.Repeat("9, ", namedCount));
                AssertResult($"({withThree})", $"{function} return show(f({named}1, nil, 3))");
                AssertResult($"({withNone})", $"{function} return show(f())");
            }
        }
    }

    [Fact]
    public void A_command_gets_only_the_varargs_that_were_passed()
    {
        const string Script = """
            local function push(k, ...) if #k > 0 then redis.call('rpush', k, ...) end end
            push('key', 'a')
            return redis.call('lrange', 'key', 0, -1)
            """;
        Assert.Equal("*1 $1 a", Eval(Script));
    }

    [Fact]
    public void A_loaded_chunk_gets_its_varargs() =>
        AssertResult("(2,7,8)", "return show(loadstring('local n = #{...} return n, ...')(7, 8))");

    [Fact]
    public void A_vararg_function_can_recurse_deeply() => AssertResult(
        "(300)",
        """
        local function count(n, _, first, ...) if first then return count(n + 1, 0, ...) end return n end
        return show(count(0, 0, ('x'):rep(300):byte(1, -1)))
        """);

    [Theory]
    [InlineData("t, omitted")]
    [InlineData("t, omitted, ...")]
    public void An_omitted_parameter_stays_nil_while_a_metamethod_runs(string parameters) => AssertResult(
        "(nil,nil)",
        $"""
        meta.__index = function() end
        local function get({parameters}) local value = t.k return value, omitted end
        return show(get(x))
        """);

    [Fact]
    public void A_method_gets_its_object_even_if_the_stack_grows_during_its_lookup() => AssertResult(
        "(x,7)",
        """
        local function recurse(n) return n > 0 and 1 + recurse(n - 1) or 0 end
        meta.__index = function() recurse(1e4) return function(self, n) return self.name, n end end
        return show(x:method(7))
        """);

    private static string ListParameters(int namedCount) => string.Join(", ", [.. Names[..namedCount], "..."]);

    // Whichever parameters are named, they and the varargs together are the arguments, padded with nil.
    private void AssertArguments(string statement, string arguments)
    {
        var values = arguments.Split(',');
        for (var namedCount = 0; namedCount <= Names.Length; namedCount++)
        {
            var parameters = ListParameters(namedCount);
            var padding = Enumerable.Repeat("nil", Math.Max(namedCount - values.Length, 0));
            AssertResult(
                $"({string.Join(',', values.Concat(padding))})",
                $"local seen local function f({parameters}) seen = show({parameters}) end {statement} return seen");
        }
    }

    private void AssertResult(string expected, string statements)
    {
        var script = $$"""
            {{Show}}
            local meta = {}
            local x, y = setmetatable({name = 'x'}, meta), setmetatable({name = 'y'}, meta)
            {{statements}}
            """;
        Assert.Equal((statements, $"${expected.Length} {expected}"), (statements, Eval(script)));
    }
}
