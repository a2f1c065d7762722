using System.Runtime.ExceptionServices;
using KvStore.Resp;
using KvStore.Storage;
using Lua;
using Lua.Runtime;
using Lua.Standard;

namespace KvStore.Scripting;

/// <summary>Runs scripts and functions on pooled Lua states. No state survives from one run to the next.</summary>
/// <remarks>
/// The interpreter is Lua-CSharp, because it is fast, preserves arbitrary bytes in strings, and can abort a script in a
/// way that <c>pcall</c> cannot catch. Its standard library does not bound time or memory, so the <c>*Library</c>
/// classes in this project replace it.
/// </remarks>
public sealed class ScriptEngine
{
    private const int MaxPooledStackSlots = 10_000;
    private const int ErrorBytesPerCharacter = 7; // A message is copied three times, and then encoded.

    // EVAL and FCALL requests have the form: command, script, key count, keys..., arguments...
    private const int FirstKeyIndex = 3;

    private static readonly LuaTable GlobalsMetatable = ReadOnlyTable.CreateMetatable(BaseLibrary.Globals);
    private static readonly ConcurrentBag<ScriptEngine> Pool = [];

    private readonly LuaState _state = LuaState.Create();
    private readonly LuaTable _globals = new(0, 4) { Metatable = GlobalsMetatable }; // Empty between two runs.

    private ScriptEngine()
    {
        // Lua-CSharp sets the metatable of strings only through its debug library.
        var methods = LuaFactory.CreateTable(StringLibrary.Members);
        var setMetatable = new LuaFunction(DebugLibrary.Instance.SetMetatable);
        LuaCall.GetResult(_state.CallAsync(setMetatable, ["", Metatables.CreateForStrings(methods)]));
        _state.Environment["string"] = methods;
    }

    /// <summary>
    /// Runs a script, or one function of a library. A Lua error becomes an error reply, and as in Redis the writes made
    /// before the error are kept.
    /// </summary>
    /// <param name="request">The whole <c>EVAL</c> or <c>FCALL</c> request.</param>
    /// <param name="functionName">
    /// The function to call, compared without case, or null to run a script. The library is reloaded for every call.
    /// </param>
    /// <param name="memory">Lets the transaction's checkpoint see the script's memory; null if it need not.</param>
    /// <param name="onFlags">Receives the flags of a function or of a shebang line first, and may refuse them.</param>
    /// <exception cref="CommandException">The function does not exist, or may write in a read-only call.</exception>
    /// <exception cref="ScriptLimitException">The script has exceeded a limit.</exception>
    /// <exception cref="ExecutionInterruptedException">The script has exceeded this thread's step budget.</exception>
    public static Reply Run(
        Script script,
        ScriptCommandExecutor executor,
        Transaction txn,
        Arguments request,
        int keyCount,
        bool isReadOnly,
        string? functionName = null,
        ScriptMemory? memory = null,
        Action<IReadOnlyList<string>>? onFlags = null)
    {
        if (script.Flags is { } flags)
        {
            onFlags?.Invoke(flags);
        }

        txn.Budget.RequireDedicatedThreadIfLarge(request.ByteCount);
        txn.CopiesSlices = txn.Budget.MaxSteps == long.MaxValue; // A shared thread ends the script soon enough.
        var context = new ScriptContext(txn, executor, memory ?? new ScriptMemory(txn))
        {
            IsReadOnly = isReadOnly || script.IsReadOnly,
            AllowsOom = script.AllowsOom,
            OnFlags = onFlags,
        };

        context.Reserve(((long)request.ByteCount - request[1].Length) * sizeof(char));
        var firstArgumentIndex = FirstKeyIndex + keyCount;
        var keys = ToLuaArray(request, FirstKeyIndex, keyCount);
        var arguments = ToLuaArray(request, firstArgumentIndex, request.Count - firstArgumentIndex);
        for (var i = FirstKeyIndex; i < request.Count; i++)
        {
            context.DeclareString(request[i].Length);
        }

        var database = txn.Database;
        var hadAddedData = txn.Growth.HasAddedData;
        txn.Growth.HasRunScript = true;
        Reply reply;
        try
        {
            reply = WithEngine(context, (script, functionName, keys, arguments), static (engine, context, call) =>
            {
                var result = call.functionName is null
                    ? engine.RunScript(call.script, context, call.keys, call.arguments)
                    : engine.CallFunction(call.script, context, call.functionName, call.keys, call.arguments);
                var converted = new ResultConverter(context).Convert(result);
                context.Charge(0); // Charges the CPU time used so far.
                return converted;
            });
        }
        catch (LuaError e)
        {
            reply = CreateErrorReply(context, e, script, functionName);
        }

        if (context.AllowsOom)
        {
            txn.Growth.HasAllowOomData |= txn.Growth.HasAddedData;
            txn.Growth.HasAddedData = hadAddedData;
        }

        txn.Select(database); // As in Redis, SELECT in a script lasts until the script ends.
        return reply with { Publications = context.Publications };
    }

    /// <summary>Runs a library's top-level code and returns the functions that it registers.</summary>
    /// <exception cref="CommandException">The code raised an error.</exception>
    /// <exception cref="ScriptLimitException">The code has exceeded a limit.</exception>
    /// <exception cref="ExecutionInterruptedException">The code has exceeded this thread's step budget.</exception>
    public static List<LibraryFunction> LoadLibrary(Script library, Transaction txn)
    {
        var functions = IScriptCaller.Run(txn, isFunction: true, memory => LoadLibrary(library, txn, memory));

        // The caller copies these for each of many libraries, and all functions can share one long description.
        var bytes = functions.Sum(static function => function.Name.Length + (function.Description?.Length ?? 0)
            + ((function.Flags.Count + 1L) * ExecutionBudget.ElementOverheadBytes));
        txn.Budget.Steps += bytes / LuaCall.StringBytesPerStep;
        txn.Budget.RemainingReadBytes -= bytes;
        return txn.Budget.IsTooLarge
            ? throw new ScriptLimitException("ERR the functions are too large. Nothing was changed.")
            : functions;
    }

    private static List<LibraryFunction> LoadLibrary(Script library, Transaction txn, ScriptMemory memory)
    {
        // RedisLibrary rejects redis.call while a library is loading, so the executor is never called.
        var context = new ScriptContext(txn, static (_, _, _) => throw new UnreachableException(), memory);
        try
        {
            var functions = WithEngine(
                context, library, static (engine, context, library) => engine.RegisterFunctions(library, context));
            context.Charge(0);
            return functions;
        }
        catch (LuaError e)
        {
            throw new CommandException($"ERR Error registering functions: {DescribeError(context, e)}");
        }
    }

    private static LuaTable ToLuaArray(Arguments request, int start, int count)
    {
        var array = new LuaTable(count == 1 ? 2 : count, 0); // A capacity of 1 would become 8.
        for (var i = 0; i < count; i++)
        {
            array[i + 1] = ReplyConverter.ToLuaString(request[start + i].Span);
        }

        return array;
    }

    /// <summary>
    /// Runs an action on a pooled engine. If the action throws, the engine is dropped, because its Lua state may be
    /// inconsistent.
    /// </summary>
    private static TResult WithEngine<TArgument, TResult>(
        ScriptContext context, TArgument argument, Func<ScriptEngine, ScriptContext, TArgument, TResult> action)
    {
        var engine = Pool.TryTake(out var pooled) ? pooled : new ScriptEngine();
        engine._globals["_G"] = engine._globals;
        context.Attach(engine._state, engine._globals);
        try
        {
            var result = action(engine, context, argument);
            engine._globals.Clear();
            if (engine._state.Stack.GetBuffer().Length <= MaxPooledStackSlots && !engine._state.IsRunning)
            {
                Pool.Add(engine);
            }

            return result;
        }
        catch (LuaRuntimeException e) when (e is not LuaError)
        {
            throw LuaError.From(e, engine._state);
        }
        catch (OperationCanceledException e)
        {
            ExceptionDispatchInfo.Throw(Unwrap(e));
            throw;
        }
        finally
        {
            ScriptContext.Detach();
        }
    }

    // Lua-CSharp wraps the exception that aborts a script, and ScriptContext wraps a StorageException.
    private static Exception Unwrap(Exception e) =>
        e is LuaCanceledException or { InnerException: StorageException } ? Unwrap(e.InnerException!) : e;

    /// <summary>Formats an uncaught Lua error as Redis does, with the script's name and the line number.</summary>
    private static Reply CreateErrorReply(ScriptContext context, LuaError e, Script script, string? functionName)
    {
        var location = e.Site is { } site ? $"{site.Function.Proto.ChunkName}:{site.Line}" : script.Code.ChunkName;
        return ReplyConverter.CreateSingleLineReply(
            ReplyKind.Error, $"{DescribeError(context, e)} script: {functionName ?? script.Name}, on {location}.");
    }

    // The message starts with an error code.
    private static string DescribeError(ScriptContext context, LuaError e)
    {
        var isTable = e.ErrorObject.TryRead<LuaTable>(out var table);
        var message = isTable
            ? LuaConvert.AsString(table["err"]) ?? "ERR unknown error"
            : BaseLibrary.ToPlainString(e.ErrorObject);
        context.Charge(0); // Charges the CPU time used so far, as a reply does.
        context.Reserve((long)message.Length * ErrorBytesPerCharacter);
        return isTable ? message : $"ERR {message}";
    }

    private LuaValue RunScript(Script script, ScriptContext context, LuaTable keys, LuaTable arguments)
    {
        _globals["KEYS"] = keys;
        _globals["ARGV"] = arguments;
        return RunChunk(script, context);
    }

    /// <summary>Runs compiled code and returns its first result, or nil if it has none.</summary>
    private LuaValue RunChunk(Script script, ScriptContext context)
    {
        context.DeclareString(script.MaxConstantLength);
        var resultCount = LuaCall.GetResult(_state.RunAsync(new LuaClosure(_state, script.Code, _globals)));
        var result = resultCount == 0 ? LuaValue.Nil : _state.Stack[0];
        _state.Stack.PopUntil(0);
        return result;
    }

    private List<LibraryFunction> RegisterFunctions(Script library, ScriptContext context)
    {
        var functions = new OrderedDictionary<string, LibraryFunction>(StringComparer.OrdinalIgnoreCase);
        context.RegisteredFunctions = functions;
        RunChunk(library, context);
        context.RegisteredFunctions = null;
        return [.. functions.Values];
    }

    private LuaValue CallFunction(Script library, ScriptContext context, string name, LuaTable keys, LuaTable arguments)
    {
        List<LuaValue> held = [keys, arguments];
        using var root = context.Hold(held);
        var functions = RegisterFunctions(library, context);
        held.AddRange(functions.Select(static registered => (LuaValue)registered.Callback));
        var function = functions.Find(candidate => candidate.Name.Equals(name, StringComparison.OrdinalIgnoreCase))
            ?? throw new CommandException("ERR Function not found");

        var isReadOnly = function.Flags.Contains(ScriptHeader.ReadOnlyFlag);
        CommandException.ThrowIf(
            context.IsReadOnly && !isReadOnly, "ERR Can not execute a script with write flag using *_ro command.");
        context.OnFlags?.Invoke(function.Flags);
        context.IsReadOnly = isReadOnly;
        context.AllowsOom = function.Flags.Contains(ScriptHeader.AllowOomFlag);
        return LuaCall.GetResult(_state.CallAsync(function.Callback, [keys, arguments])).FirstOrDefault();
    }
}
