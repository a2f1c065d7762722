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
        // Lua 5.1 quotes every token that it expects, and Lua-CSharp all but these.
        var message = e.MainMessage
            .Replace("<eof> expected", "'<eof>' expected", StringComparison.Ordinal)
            .Replace("<name> expected", "'<name>' expected", StringComparison.Ordinal)
            .Replace("Go levels", "syntax levels", StringComparison.Ordinal);
        var near = string.IsNullOrEmpty(e.NearToken) ? "" : $" near {SourceTranslator.RestoreNames(e.NearToken)}";
        return $"{CallSite.ShortenChunkName(chunkName)}:{e.Position.Line}: {message}{near}";
    }
}
