using System.Text.RegularExpressions;

namespace KvStore.SystemTests.Lua;

/// <summary>Generates Lua programs from <see cref="LuaGrammar"/>. Each returns a trace of its values.</summary>
internal sealed partial class LuaPrograms(Random random)
{
    private const int WrongOperandPercent = 4;

    private static readonly Dictionary<string, string[]> Alternatives =
        LuaGrammar.Rules.ToDictionary(rule => rule.Key, rule => rule.Value.Split('\n'));

    private static readonly string[] Splinters =
        ["end", "do", "(", ")", "[[", "]]", "--", "'", "\\", "...", "..", ".", "0x", "e", "=", ",", ":", "\n", "\r"];

    private readonly int _maxDepth = random.Next(4, 9);

    /// <summary>Returns a program, which is also valid as the body of a function.</summary>
    public string Generate()
    {
        // An error ends only its own part, unless it is in the last one.
        var parts = Enumerable.Range(0, random.Next(1, 6))
            .Select(_ => Expand("fuel = 50 log(pcall(function(...) $padding $block⏎$block end, $list))"));
        var last = Expand(random.Next(4) == 0 ? "$padding fuel = 50 log(id(function() $block end)())" : "");
        return $"{LuaGrammar.Prelude}\n{string.Join('\n', parts)}\n{last}\n"
            + "log(n1, n2, s1, x1, a1, a2, r1, r2, o1) return table.concat(trace, ' ')";
    }

    /// <summary>Returns a program with a few characters removed or inserted. It is not safe to run.</summary>
    public string Damage(string program)
    {
        var position = random.Next(LuaGrammar.Prelude.Length, program.Length - 3);
        return program.Remove(position, random.Next(4)).Insert(position, random.GetItems(Splinters, 1)[0]);
    }

    [GeneratedRegex(@"\$[A-Za-z]+|@[a-z]|function\b[^(]*\([^)]*\)|⏎")]
    private static partial Regex Placeholders();

    // The placeholders after the parameters of a function belong to its body.
    private string Expand(string template, int depth = 0, bool hasVarArgs = false)
    {
        var isInFunction = false;
        return Placeholders().Replace(template, match =>
        {
            switch (match.Value)
            {
                case "⏎":
                    return "\n";
                case ['@', var type]:
                    return $"{type}{random.Next(1, 4)}";
                case ['$', .. var name]:
                    return ExpandRule(name, depth + 1, hasVarArgs);
                default:
                    // A placeholder after the end of the first function may be outside it.
                    hasVarArgs = !isInFunction && match.Value.Contains("...") && template.EndsWith("end");
                    isInFunction = true;
                    return $"function{Expand(match.Value["function".Length..])}";
            }
        });
    }

    private string ExpandRule(string name, int depth, bool hasVarArgs)
    {
        var template = name switch
        {
            "varargs" => hasVarArgs ? "..." : "id()",
            "padding" => CreatePadding(),
            _ when LuaGrammar.Operands.TryGetValue(name, out var usual) =>
                random.Next(100) < WrongOperandPercent ? "$x" : usual,
            _ => Alternatives[name][depth > _maxDepth && IsRecursive(name)
                ? 0
                : random.Next(Alternatives[name].Length)],
        };
        return Expand(template, depth, hasVarArgs);

        static bool IsRecursive(string rule) => LuaGrammar.Rules[rule].Contains('$');
    }

    // Instructions change their form beyond 256 constants, and high registers are close to the end of the stack.
    private string CreatePadding() => random.Next(8) switch
    {
        0 => $"local _ = {{{string.Join(',', Enumerable.Range(1_000, random.Next(230, 300)))}}};",
        1 => $"local _{string.Concat(Enumerable.Repeat(",_", random.Next(120)))};",
        _ => "",
    };
}
