using Lua;
using Lua.Runtime;

namespace KvStore.Scripting;

/// <summary>Compiles Lua source into the bytecode that scripts run.</summary>
internal static class LuaCompiler
{
    /// <summary>How many bytes of source are compiled in one step of the budget, about a microsecond.</summary>
    public const int SourceBytesPerStep = 20;

    /// <param name="chunkName">The name that error messages use for the source.</param>
    /// <exception cref="LuaCompileException">The source has a syntax error or is too large.</exception>
    public static Prototype Compile(string source, string chunkName = "@user_script") =>
        BytecodeRewriter.Rewrite(LuaState.Create().Load(source, chunkName).Proto);

    /// <summary>
    /// Returns the message for a compile error. Lua-CSharp prints some tokens as internal non-ASCII characters, and
    /// such a message is replaced with a generic one.
    /// </summary>
    public static string FormatError(LuaCompileException e) =>
        e.Message.All(char.IsAscii) ? e.Message : $"{e.ChunkName}:{e.Position.Line}: syntax error near {e.NearToken}";
}
