using KvStore.Resp;
using KvStore.Storage;
using Lua;
using Lua.Runtime;

namespace KvStore.Scripting;

/// <summary>Compiles Lua source into the bytecode that scripts run.</summary>
internal static class LuaCompiler
{
    private const int MemoryPerSourceByte = 16;
    private const int MemoryPerLengthOperator = 128;
    private const int SourceBytesPerStep = 20;

    // The size of a source predicts only its usual compile time. Up to this size, the worst case is short too.
    private const int MaxShortSourceBytes = 16 << 10;

    // The timeout cannot interrupt the parser while it resolves labels, which Redis's Lua 5.1 does not even have.
    private const long MaxLabelDelimitersTimesBytes = 20_000_000_000;

    private static readonly TimeSpan CompileTimeout = TimeSpan.FromSeconds(5);

    /// <summary>Returns an error if compiling a source would not fit the transaction's read limit, or null.</summary>
    /// <param name="lengthOperatorCount">The number of <c>#</c>, each of which becomes several instructions.</param>
    public static string? CheckSize(Transaction txn, int sourceBytes, int lengthOperatorCount)
    {
        var bytes = ((long)sourceBytes * MemoryPerSourceByte) + ((long)lengthOperatorCount * MemoryPerLengthOperator);
        var maxBytes = txn.Budget.RemainingReadBytes;
        return sourceBytes > MaxShortSourceBytes && bytes > maxBytes
            ? $"{CommandException.DescribeLimit("the script is too long to compile", bytes, maxBytes)}, "
                + "which grows with CLIENT_MEMORY_MB"
            : null;
    }

    /// <summary>Charges a compilation in advance, and keeps that of a long source off shared threads.</summary>
    /// <exception cref="ExecutionInterruptedException">The compilation needs a dedicated thread.</exception>
    public static void Charge(Transaction txn, int sourceBytes)
    {
        txn.Budget.RequireDedicatedThreadIfLarge((long)sourceBytes * (Limits.LargeBytes / MaxShortSourceBytes));
        txn.Budget.Steps += sourceBytes / SourceBytesPerStep;
    }

    /// <param name="chunkName">The name that error messages use for the source.</param>
    /// <exception cref="LuaCompileException">The source has a syntax error or is too large.</exception>
    /// <exception cref="ScriptLimitException">The compilation takes too long.</exception>
    public static Prototype Compile(string source, string chunkName = "@user_script")
    {
        if ((long)source.AsSpan().Count("::") * source.Length > MaxLabelDelimitersTimesBytes)
        {
            throw new ScriptLimitException("ERR the script has too many '::' for its size. Nothing was changed.");
        }

        using var timeout = source.Length > MaxShortSourceBytes ? new CancellationTokenSource(CompileTimeout) : null;
        return Compile(source, chunkName, timeout?.Token ?? CancellationToken.None);
    }

    /// <inheritdoc cref="Compile(string, string)"/>
    public static Prototype Compile(string source, string chunkName, CancellationToken timeout)
    {
        // The parser has no hook, but it reads the text in place. Overwriting the text makes it fail at its next token.
        var text = source.ToCharArray();
        using var registration = timeout.Register(() => Array.Fill(text, '@'));
        try
        {
            var code = LuaState.Create().Load(text, chunkName).Proto;
            timeout.ThrowIfCancellationRequested(); // Only a comment may have been overwritten, or made longer.
            return BytecodeRewriter.Rewrite(code);
        }
        catch (Exception) when (timeout.IsCancellationRequested)
        {
            throw new ScriptLimitException(
                $"ERR script exceeded the time limit of {CompileTimeout.TotalSeconds} s while compiling. "
                + "Nothing was changed.");
        }
    }

    /// <summary>
    /// Returns the message for a compile error. Lua-CSharp prints some tokens as internal non-ASCII characters, and
    /// such a message is replaced with a generic one.
    /// </summary>
    public static string FormatError(LuaCompileException e) =>
        e.Message.All(char.IsAscii) ? e.Message : $"{e.ChunkName}:{e.Position.Line}: syntax error near {e.NearToken}";
}
