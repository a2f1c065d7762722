using System.Diagnostics.CodeAnalysis;
using System.Security.Cryptography;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using Lua;
using Lua.Runtime;

namespace KvStore.Scripting;

/// <summary>A compiled <c>EVAL</c> script or function library. Immutable, and shared between threads.</summary>
/// <param name="Name">The SHA-1 of a script's source, or a library's name.</param>
/// <param name="IsReadOnly">Whether a script declares the <c>no-writes</c> flag. Always false for a library.</param>
/// <param name="IsLibrary">Whether the source was given to <c>FUNCTION LOAD</c>.</param>
internal sealed record Script(string Name, Prototype Code, bool IsReadOnly, bool IsLibrary)
{
    /// <summary>How many bytes of source are compiled in one step of the budget, about a microsecond.</summary>
    public const int SourceBytesPerStep = 20;

    private const int MaxSourceBytes = 8 << 20;
    private const int MaxCacheBytes = 4 << 20;
    private const int MinCacheEntryBytes = 4 << 10; // A short script is counted as this large.

    // Recently compiled scripts by source. This cache is local to the process and is not affected by SCRIPT FLUSH.
    private static readonly ConcurrentDictionary<ByteString, Script> Cache = new(KeyComparer.Instance);

    private static readonly ConcurrentDictionary<ByteString, Script>.AlternateLookup<ReadOnlySpan<byte>> CacheBySpan =
        Cache.GetAlternateLookup<ReadOnlySpan<byte>>();

    private static long _cacheBytes;

    /// <summary>Whether a script declares the <c>allow-oom</c> flag. Always false for a library.</summary>
    public bool AllowsOom { get; private init; }

    /// <summary>Returns the compiled form of a script, from the cache if possible.</summary>
    /// <param name="txn">The transaction that is charged for the compilation.</param>
    /// <exception cref="CommandException">The source has a syntax error or an invalid shebang line.</exception>
    public static Script GetOrCompile(ReadOnlySpan<byte> source, Transaction txn, bool isLibrary = false)
    {
        CommandException.ThrowIfOverLimit("ERR the script is too long", source.Length, MaxSourceBytes);
        if (CacheBySpan.TryGetValue(source, out var script) && script.IsLibrary == isLibrary)
        {
            return script;
        }

        txn.Steps += source.Length / SourceBytesPerStep;
        try
        {
            script = isLibrary ? CompileLibrary(source) : CompileScript(source);
        }
        catch (LuaCompileException e)
        {
            var kind = isLibrary ? "function" : "script (new function)";
            throw new CommandException($"ERR Error compiling {kind}: {FormatCompileError(e)}");
        }

        // Clearing is simpler than LRU eviction, and the scripts in use are recompiled by their next call.
        if (Interlocked.Add(ref _cacheBytes, Math.Max(source.Length, MinCacheEntryBytes)) > MaxCacheBytes)
        {
            Cache.Clear();
            Interlocked.Exchange(ref _cacheBytes, 0);
        }

        CacheBySpan[source] = script;
        return script;
    }

    /// <summary>Returns the SHA-1 in lowercase hexadecimal, as <c>EVALSHA</c> takes it.</summary>
    [SuppressMessage("Security", "CA5350", Justification = "Redis identifies scripts by SHA-1. It protects nothing.")]
    public static string ComputeSha1(ReadOnlySpan<byte> source) => Convert.ToHexStringLower(SHA1.HashData(source));

    /// <param name="chunkName">The name that error messages use for the source.</param>
    /// <exception cref="LuaCompileException">The source has a syntax error or is too large.</exception>
    public static Prototype Compile(string source, string chunkName = "@user_script") =>
        BytecodeRewriter.Rewrite(LuaState.Create().Load(source, chunkName).Proto);

    /// <summary>
    /// Returns the message for a compile error. Lua-CSharp prints some tokens as internal non-ASCII characters, and
    /// such a message is replaced with a generic one.
    /// </summary>
    public static string FormatCompileError(LuaCompileException e) =>
        e.Message.All(char.IsAscii) ? e.Message : $"{e.ChunkName}:{e.Position.Line}: syntax error near {e.NearToken}";

    private static Script CompileScript(ReadOnlySpan<byte> source)
    {
        var text = Encoding.Latin1.GetString(source);
        var code = Compile(text);
        var flags = ScriptHeader.ParseFlags(text);
        return new Script(ComputeSha1(source), code, flags.Contains(ScriptHeader.ReadOnlyFlag), IsLibrary: false)
        {
            AllowsOom = flags.Contains(ScriptHeader.AllowOomFlag),
        };
    }

    private static Script CompileLibrary(ReadOnlySpan<byte> source)
    {
        var text = Encoding.Latin1.GetString(source);
        var name = ScriptHeader.ParseLibraryName(text);
        return new Script(name, Compile(text, "@user_function"), IsReadOnly: false, IsLibrary: true);
    }
}
