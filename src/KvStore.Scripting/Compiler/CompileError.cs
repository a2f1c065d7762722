using Lua;
using Lua.CodeAnalysis;

namespace KvStore.Scripting;

/// <summary>Creates and formats the errors of a compilation.</summary>
internal static class CompileError
{
    public static LuaCompileException Create(int line, string message) =>
        new(chunkName: "", new SourcePosition { Line = Math.Max(line, 1) }, 0, message, nearToken: null);

    /// <summary>Returns the message, such as <c>user_script:3: 'end' expected near &lt;eof&gt;</c>.</summary>
    /// <param name="chunkName">The name with which the source was compiled.</param>
    public static string Format(LuaCompileException e, string chunkName)
    {
        // Lua-CSharp prints the token that it expected as a character with the token's internal number.
        var expected = e.MainMessage[0] switch
        {
            '\u0102' => "'do'",
            '\u0105' => "'end'",
            '\u010B' => "'in'",
            '\u0112' => "'then'",
            '\u0114' => "'until'",
            '\u011D' => "'<eof>'",
            '\u011F' => "'<name>'",
            '(' or ')' or '{' or '}' or ']' or '=' or ',' => $"'{e.MainMessage[0]}'",
            var first => first.ToString(),
        };
        var message = expected + e.MainMessage[1..].Replace("Go levels", "syntax levels", StringComparison.Ordinal);
        var near = string.IsNullOrEmpty(e.NearToken) ? "" : $" near {SourceTranslator.RestoreNames(e.NearToken)}";
        return $"{CallSite.ShortenChunkName(chunkName)}:{e.Position.Line}: {message}{near}";
    }
}
