using KvStore.Scripting;
using Lua.CodeAnalysis;

namespace KvStore.Tests.Redis;

/// <summary>Calls, varargs and captured locals behave as in Lua 5.1.</summary>
public sealed class LuaLanguageTests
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
    };

    /// <summary>Statements that use <c>f</c> to compare two named tables, and the arguments that it receives.</summary>
    public static TheoryData<string, string> Comparisons { get; } = new()
    {
        { "meta.__eq = f assert(x ~= y)", "x,y" },
        { "meta.__lt = f assert(not (x < y))", "x,y" },
        { "meta.__le = f assert(not (x <= y))", "x,y" },
        { "meta.__lt = f assert(x <= y)", "y,x" },
        { "meta.__lt = setmetatable({name = 'z'}, {__call = f}) assert(not (x < y))", "z,x,y" },
    };

    [Theory]
    [MemberData(nameof(Calls))]
    public void A_vararg_function_gets_its_arguments_however_it_is_called(string statement, string arguments) =>
        AssertArguments(statement, arguments, maxNamedCount: Names.Length);

    [Theory]
    [MemberData(nameof(Comparisons))]
    public void A_vararg_comparison_gets_its_operands(string statement, string arguments) =>
        AssertArguments(statement, arguments, maxNamedCount: 2);

    [Theory]
    [InlineData("meta.__lt = function(...) return #{...} == 2 end return show(x < y, x <= y)", "(true,false)")]
    [InlineData("meta.__index = function(...) return select(2, ...), 0 end return show(x.k, x.l)", "(k,l)")]
    [InlineData("meta.__index = function() return show end local s = x:m(1) return s", "(x,1)")]
    [InlineData("meta.__index = function(...) return ... and show end local s = x:m(1) return s", "(x,1)")]
    [InlineData(
        "meta.__index = function(...) error((...)) end return show(pcall(function() return x.k end))", "(false,x)")]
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
        using var store = new CommandHarness();
        Assert.Equal("*1 $1 a", store.Run("EVAL", Script, "0"));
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
    [InlineData("return ...", 0, true)]
    [InlineData("return 1", 0, false)]
    [InlineData("return function(a, ...) return ... end", 1, true)]
    [InlineData("return function(a, b, c, d, ...) return ... end", 2, true)]
    [InlineData("return function(a, b, c, d, ...) return d end", 4, false)]
    public void A_vararg_function_declares_at_most_two_parameters(string source, int parameterCount, bool isVarArg)
    {
        var chunk = LuaCompiler.Compile(source);
        var function = chunk.ChildPrototypes is [var nested] ? nested : chunk;

        Assert.Equal(parameterCount, function.ParameterCount);
        Assert.Equal(isVarArg, function.HasVariableArguments);
    }

    [Fact]
    public void A_captured_local_has_no_reserved_name()
    {
        var upValue = new UpValueDesc { Name = "_ENV", IsLocal = true, Index = 1 };

        Assert.NotEqual(upValue.Name, BytecodeRewriter.RenameCapturedLocal(upValue).Name);
    }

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

    private static string ListParameters(int namedCount) => string.Join(", ", [.. Names[..namedCount], "..."]);

    // Whichever parameters are named, they and the varargs together are the arguments, padded with nil.
    private static void AssertArguments(string statement, string arguments, int maxNamedCount)
    {
        var values = arguments.Split(',');
        for (var namedCount = 0; namedCount <= maxNamedCount; namedCount++)
        {
            var parameters = ListParameters(namedCount);
            var padding = Enumerable.Repeat("nil", Math.Max(namedCount - values.Length, 0));
            AssertResult(
                $"({string.Join(',', values.Concat(padding))})",
                $"local seen local function f({parameters}) seen = show({parameters}) end {statement} return seen");
        }
    }

    private static void AssertResult(string expected, string statements)
    {
        var script = $$"""
            {{Show}}
            local meta = {}
            local x, y = setmetatable({name = 'x'}, meta), setmetatable({name = 'y'}, meta)
            {{statements}}
            """;
        using var store = new CommandHarness();
        Assert.Equal((statements, $"${expected.Length} {expected}"), (statements, store.Run("EVAL", script, "0")));
    }
}
