using KvStore.Resp;
using KvStore.Storage;
using Lua;
using Lua.Runtime;

namespace KvStore.Scripting;

/// <summary>A compiled <c>EVAL</c> script or function library. Immutable, and shared between threads.</summary>
public sealed class Script
{
    private const string LibraryChunkName = "@user_function";

    // A script counts as what its compilation may need, which is several times what it keeps.
    private const int MaxCacheBytes = 64 << 20;
    private const int MinCacheEntryBytes = 64 << 10;

    // Recently compiled scripts by source. This cache is local to the process and is not affected by SCRIPT FLUSH.
    private static readonly ConcurrentDictionary<ByteString, Script> Cache = new(KeyComparer.Instance);

    private static readonly ConcurrentDictionary<ByteString, Script>.AlternateLookup<ReadOnlySpan<byte>> CacheBySpan =
        Cache.GetAlternateLookup<ReadOnlySpan<byte>>();

    // Those of them that EVALSHA has run, by their name, which is faster to look up than a long source.
    private static readonly ConcurrentDictionary<ByteString, Script>.AlternateLookup<ReadOnlySpan<byte>> CacheBySha1 =
        new ConcurrentDictionary<ByteString, Script>(KeyComparer.Instance).GetAlternateLookup<ReadOnlySpan<byte>>();

    private static long _cacheBytes;

    private Script(ReadOnlySpan<byte> source, bool isLibrary, string chunkName, Transaction txn)
    {
        string[] flags = isLibrary ? [] : ScriptHeader.ParseFlags(source);
        Name = isLibrary ? GetLibraryName(source) : RedisLibrary.ComputeSha1(source);
        var text = DecodeCode(source);
        Code = IScriptCaller.Run(txn, isLibrary, memory => LuaCompiler.Compile(text, chunkName, txn, memory));
        MaxConstantLength = GetMaxConstantLength(Code);
        IsLibrary = isLibrary;
        Flags = !isLibrary && source.StartsWith("#!"u8) ? flags : null;
        IsReadOnly = flags.Contains(ScriptHeader.ReadOnlyFlag);
        AllowsOom = flags.Contains(ScriptHeader.AllowOomFlag);
    }

    /// <summary>The SHA-1 of a script's source in lowercase hexadecimal, or a library's name.</summary>
    public string Name { get; }

    internal Prototype Code { get; }

    /// <summary>The length of the longest string constant.</summary>
    internal int MaxConstantLength { get; }

    /// <summary>Whether the source was given to <c>FUNCTION LOAD</c>.</summary>
    internal bool IsLibrary { get; }

    /// <summary>The flags in a script's shebang line; null without such a line, and for a library.</summary>
    internal string[]? Flags { get; }

    /// <summary>Whether a script declares the <c>no-writes</c> flag. Always false for a library.</summary>
    internal bool IsReadOnly { get; }

    /// <summary>Whether a script declares the <c>allow-oom</c> flag. Always false for a library.</summary>
    internal bool AllowsOom { get; }

    /// <summary>Returns the compiled form of a script, from the cache if possible.</summary>
    /// <param name="txn">The transaction that is charged for the compilation.</param>
    /// <param name="isLibrary">Whether the source is a function library rather than an <c>EVAL</c> script.</param>
    /// <exception cref="CommandException">The source has a syntax error or an invalid shebang line.</exception>
    /// <exception cref="ScriptLimitException">The compilation takes too long.</exception>
    public static Script GetOrCompile(ReadOnlySpan<byte> source, Transaction txn, bool isLibrary = false)
    {
        if (CacheBySpan.TryGetValue(source, out var script) && script.IsLibrary == isLibrary)
        {
            return script;
        }

        var memoryBytes = LuaCompiler.EstimateMemory(source);
        if (LuaCompiler.CheckSize(txn, source.Length, memoryBytes) is { } error)
        {
            throw new CommandException($"ERR {error}");
        }

        LuaCompiler.Charge(txn, source.Length);
        var chunkName = isLibrary ? LibraryChunkName : LuaCompiler.ScriptChunkName;
        try
        {
            script = new Script(source, isLibrary, chunkName, txn);
        }
        catch (LuaCompileException e)
        {
            var kind = isLibrary ? "function" : "script (new function)";
            throw new CommandException($"ERR Error compiling {kind}: {CompileError.Format(e, chunkName)}");
        }

        // Clearing is simpler than LRU eviction, and the scripts in use are recompiled by their next call.
        var entryBytes = memoryBytes + (CountInstructions(script.Code) * HeapTracer.InstructionBytes);
        if (Interlocked.Add(ref _cacheBytes, Math.Max(entryBytes, MinCacheEntryBytes)) > MaxCacheBytes)
        {
            Cache.Clear();
            CacheBySha1.Dictionary.Clear();
            Interlocked.Exchange(ref _cacheBytes, 0);
        }

        CacheBySpan[source] = script;
        return script;
    }

    /// <summary>Returns the compiled form of a stored script, without reading its source if it is cached.</summary>
    /// <param name="sha1">The SHA-1 of the source in hexadecimal. Only lowercase digits find a cached script.</param>
    /// <inheritdoc cref="GetOrCompile(ReadOnlySpan{byte}, Transaction, bool)"/>
    public static Script GetOrCompile(ReadOnlySpan<byte> sha1, ReadOnlySpan<byte> source, Transaction txn)
    {
        if (!CacheBySha1.TryGetValue(sha1, out var script))
        {
            script = GetOrCompile(source, txn);
            if (Ascii.Equals(sha1, script.Name))
            {
                CacheBySha1.TryAdd(sha1, script);
            }
        }

        return script;
    }

    /// <summary>Returns the name in a library's shebang line, without compiling it.</summary>
    /// <exception cref="CommandException">The line is missing or invalid.</exception>
    public static string GetLibraryName(ReadOnlySpan<byte> source) => ScriptHeader.ParseLibraryName(source);

    // The line feed after a valid shebang stays, so that the code keeps its line numbers.
    private static string DecodeCode(ReadOnlySpan<byte> source) =>
        Encoding.Latin1.GetString(source.StartsWith("#!"u8) ? source[source.IndexOf((byte)'\n')..] : source);

    private static long CountInstructions(Prototype function) =>
        function.Code.Length + function.ChildPrototypes.ToArray().Sum(CountInstructions);

    private static int GetMaxConstantLength(Prototype function)
    {
        var length = 0;
        foreach (var constant in function.Constants)
        {
            length = Math.Max(length, constant.Type == LuaValueType.String ? constant.Read<string>().Length : 0);
        }

        foreach (var child in function.ChildPrototypes)
        {
            length = Math.Max(length, GetMaxConstantLength(child));
        }

        return length;
    }
}
