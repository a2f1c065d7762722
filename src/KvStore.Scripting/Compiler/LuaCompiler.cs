using KvStore.Resp;
using KvStore.Storage;
using Lua;
using Lua.Runtime;

namespace KvStore.Scripting;

/// <summary>Compiles Lua 5.1 source into verified bytecode. All of a client's code passes through here.</summary>
internal static class LuaCompiler
{
    /// <summary>The chunk name of an <c>EVAL</c> script.</summary>
    public const string ScriptChunkName = "@user_script";

    private const int MemoryPerSourceByte = 16;
    private const int MemoryPerFunction = 4 << 10; // Even an empty one has the upvalues of those nested in it.
    private const int SourceBytesPerStep = 20;

    // #, % and each target of an assignment, which "=" or "," follows, become up to ten instructions. With its line,
    // each takes 8 bytes in the result, and up to 16 in the list from which that is copied.
    private const int MemoryPerOperator = 256;

    // The size of a source predicts only its usual compile time. Up to this size, the worst case is short too.
    private const int MaxShortSourceBytes = 16 << 10;

    // The limits of one function in Redis's Lua 5.1. Lua-CSharp itself enforces those on nesting, active locals and
    // jumps, but not these, although its instructions have no room for more registers, constants or functions.
    private const int MaxRegisters = 249;
    private const int MaxUpValues = 60;
    private const int MaxDeclaredLocals = short.MaxValue;
    private const int MaxConstantsOrFunctions = Instruction.MaxArgBx;

    static LuaCompiler() => LuaInternals.DisablePools();

    /// <summary>Estimates the bytes that the compilation of a source needs at most.</summary>
    public static long EstimateMemory(ReadOnlySpan<byte> source) =>
        EstimateMemory(source.Length, source.CountAny("#%=,"u8), source.Count("function"u8));

    /// <inheritdoc cref="EstimateMemory(ReadOnlySpan{byte})"/>
    public static long EstimateMemory(ReadOnlySpan<char> source) =>
        EstimateMemory(source.Length, source.CountAny("#%=,"), source.Count("function"));

    /// <summary>Returns an error if compiling a source would not fit the transaction's read limit, or null.</summary>
    /// <param name="bytes">The result of <see cref="EstimateMemory(ReadOnlySpan{byte})"/>.</param>
    public static string? CheckSize(Transaction txn, int sourceBytes, long bytes)
    {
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

    /// <summary>Compiles a source within the limits of a transaction, after <see cref="Charge"/>.</summary>
    /// <param name="chunkName">The name that error messages use for the source.</param>
    /// <param name="memory">Counts the memory of the compilation.</param>
    /// <exception cref="LuaCompileException">The source has a syntax error or is too large.</exception>
    /// <exception cref="OperationCanceledException">The compilation has exceeded a limit, or was killed.</exception>
    public static Prototype Compile(string source, string chunkName, Transaction txn, ScriptMemory memory)
    {
        if (source.Length > MaxShortSourceBytes)
        {
            memory.ReservedBytes = EstimateMemory(source);
            txn.Budget.Checkpoint?.Invoke();
            var parsed = ParserThread.Run(
                txn, memory, timeout => Parse(SourceTranslator.Translate(source), chunkName, timeout));
            return Rewrite(parsed, txn.Budget.Checkpoint);
        }

        // A transaction can have many sources that take far longer than their size predicts.
        var startedAt = ThreadCpuTime.Now;
        try
        {
            return Compile(source, chunkName);
        }
        finally
        {
            var steps = (long)(ThreadCpuTime.Now - startedAt).TotalMicroseconds / ScriptContext.CpuMicrosecondsPerStep;
            txn.Budget.Steps += Math.Max(steps - (source.Length / SourceBytesPerStep), 0);
        }
    }

    /// <summary>Compiles a source, and charges nobody for it.</summary>
    /// <exception cref="LuaCompileException">The source has a syntax error or is too large.</exception>
    /// <exception cref="ScriptLimitException">The timeout has passed.</exception>
    public static Prototype Compile(
        string source, string chunkName = ScriptChunkName, CancellationToken timeout = default) =>
        Rewrite(Parse(SourceTranslator.Translate(source), chunkName, timeout), checkpoint: null);

    private static Prototype Rewrite(Prototype parsed, Action? checkpoint)
    {
        CheckLimits(parsed);
        var chunk = BytecodeRewriter.Rewrite(parsed, checkpoint);
        BytecodeVerifier.Verify(chunk);
        return chunk;
    }

    private static long EstimateMemory(long length, long operatorCount, long functionCount) =>
        (length * MemoryPerSourceByte) + (operatorCount * MemoryPerOperator) + (functionCount * MemoryPerFunction);

    private static Prototype Parse(char[] text, string chunkName, CancellationToken timeout)
    {
        // The parser has no hook, but it reads the text in place. Overwriting the text makes it fail at its next token.
        using var registration = timeout.Register(() => Array.Fill(text, '@'));
        try
        {
            var code = LuaState.Create().Load(text, chunkName).Proto;
            timeout.ThrowIfCancellationRequested(); // Only a string may have been overwritten.
            return code;
        }
        catch (Exception) when (timeout.IsCancellationRequested)
        {
            throw new ScriptLimitException(
                $"ERR script exceeded the time limit of {ParserThread.Timeout.TotalSeconds} s while compiling. "
                + "Nothing was changed.");
        }
        catch (Exception e) when (e is NullReferenceException or ArgumentException or IndexOutOfRangeException)
        {
            // The parser can fail while it describes a syntax error.
            throw CompileError.Create(line: 1, "syntax error in this line or a later one");
        }
    }

    private static void CheckLimits(Prototype function)
    {
        var line = function.LineDefined;
        if (function.MaxStackSize > MaxRegisters)
        {
            var pc = Array.FindIndex(function.Code.ToArray(), static instruction => instruction.A >= MaxRegisters);
            throw CompileError.Create(pc < 0 ? line : function.LineInfo[pc], "function or expression too complex");
        }

        // Lua 5.1 needs no upvalue for the globals.
        if (function.UpValues.ToArray().Count(static upValue => upValue.Name != CallSite.GlobalsName) > MaxUpValues)
        {
            throw CompileError.Create(line, $"function at line {line} has more than {MaxUpValues} upvalues");
        }

        if (function.LocalVariables.Length > MaxDeclaredLocals)
        {
            throw CompileError.Create(line, "too many local variables");
        }

        if (Math.Max(function.Constants.Length, function.ChildPrototypes.Length) > MaxConstantsOrFunctions)
        {
            throw CompileError.Create(line, "constant table overflow");
        }

        foreach (var child in function.ChildPrototypes)
        {
            CheckLimits(child);
        }
    }
}
