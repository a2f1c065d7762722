namespace KvStore.Tests.Redis;

/// <summary>Scripts have the limits of Redis's Lua 5.1 on their size and complexity.</summary>
public class LuaLimitTests : ScriptConformance
{
    private static readonly Dictionary<string, Func<int, string>> Scripts = new()
    {
        ["locals"] = count => $"local {Names(count)} return 1",
        ["parameters"] = count => $"return (function({Names(count)}) return 1 end)()",
        ["parameters before varargs"] = count => $"return (function({Names(count)}, ...) return ... or 1 end)()",
        ["arguments"] = count => $"return math.max({Repeat("1,", count - 1)} #'a' % 2)",
        ["upvalues"] = count => $"local {Names(count)} return (function() return type{{{Names(count)}}} and 1 end)()",
        ["parentheses"] = count => $"return {Repeat("(", count)}1{Repeat(")", count)}",
        ["blocks"] = count => $"{Repeat("do ", count)}{Repeat("end ", count)} return 1",
        ["concatenated values"] = count => $"return {Repeat("'' .. ", count - 1)}'' and 1",
        ["targets"] = count => $"local t = {{}} {Repeat("t.a, ", count - 1)} t.b = 1 return t.a",
        ["declarations"] = count => $"{Repeat("do local a end ", count)} return 1",
        ["statements in a loop"] = count => $"local a = '' for i = 1, 2 do {Repeat("a=a..a ", count)} end return 1",
        ["constants"] = count => $"local t = {{{string.Join(',', Enumerable.Range(1, count))}}} return #t % 2",
    };

    [Theory]
    [InlineData("locals", 200)]
    [InlineData("parameters", 200)]
    [InlineData("parameters before varargs", 199)]
    [InlineData("arguments", 248)]
    [InlineData("upvalues", 60)]
    [InlineData("parentheses", 198)]
    [InlineData("blocks", 199)]
    [InlineData("concatenated values", 199)]
    [InlineData("targets", 200)]
    [InlineData("declarations", 32_767)]
    [InlineData("statements in a loop", 43_690)]
    public void A_script_runs_at_a_limit_and_is_refused_beyond_it(string subject, int limit)
    {
        Assert.Equal(":1", Eval(Scripts[subject](limit)));
        Assert.StartsWith("-ERR Error compiling script", Eval(Scripts[subject](limit + 1)), StringComparison.Ordinal);
    }

    [Fact]
    [Trait(Speed.Trait, Speed.Slow)]
    public void A_function_with_the_most_constants_can_use_every_operator() =>
        A_script_runs_at_a_limit_and_is_refused_beyond_it("constants", 262_143);

    [Fact]
    public void The_limits_apply_to_loaded_source_and_to_libraries()
    {
        var source = Scripts["upvalues"](61);
        const string Error = "has more than 60 upvalues";

        Assert.Contains(Error, Eval($"return (select(2, loadstring[[{source}]]))"), StringComparison.Ordinal);
        Assert.Contains(Error, Run("FUNCTION", "LOAD", $"#!lua name=x\n{source}"), StringComparison.Ordinal);
    }

    [Fact]
    public void A_function_can_recurse_as_deeply_as_in_Redis() => Assert.Equal(
        ":16000", Eval("local function f(n) return n == 0 and 0 or 1 + f(n - 1) end return f(16000)"));

    [Fact]
    public void The_innermost_pcall_catches_a_stack_overflow()
    {
        const string Script = """
            local ok, message
            local function nothing() end
            local function recurse() ok, message = pcall(nothing) if ok then recurse() end end
            recurse()
            return message:match('stack overflow$')
            """;
        Assert.Equal("$14 stack overflow", Eval(Script));
    }

    // Each of these statements becomes several instructions, so no single jump can cross all of them.
    [Fact]
    [Trait(Speed.Trait, Speed.Medium)]
    public void Branches_and_loops_work_across_a_very_long_block()
    {
        var block = Repeat("n=n%7 ", 30_000);
        var script = $"""
            local n, path = 0, ''
            for i = 1, 5 do
                if i == 2 then {block} path = path .. 'a' else {block} path = path .. 'b' end
                if i == 3 then break end
                for _ in pairs(KEYS) do {block} end
            end
            return path
            """;

        Assert.Equal("$3 bab", Eval(script));
    }

    [Fact]
    public void A_branch_can_skip_many_long_concatenations() => Assert.Equal(
        ":1", Eval($"local a if a then {Repeat($"a={Repeat("nil..", 189)}nil ", 720)} end return 1"));

    [Fact]
    public void A_script_can_have_a_million_lines() => Assert.Equal(":1", Eval($"{Repeat("\n", 1_000_000)}return 1"));

    private static string Names(int count) => string.Join(',', Enumerable.Range(1, count).Select(i => $"a{i}"));

    private static string Repeat(string text, int count) => string.Concat(Enumerable.Repeat(text, count));
}
