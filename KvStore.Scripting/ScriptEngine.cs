using System.Runtime.ExceptionServices;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using Lua;
using Lua.Runtime;
using Lua.Standard;

namespace KvStore.Scripting;

/// <summary>
/// Runs scripts, one after another, each as if it were the first. It is Lua-CSharp, since that is fast, keeps any
/// bytes, and ends an endless script whatever that catches; what it does not bound is replaced by the libraries beside
/// this.
/// </summary>
internal sealed class ScriptEngine
{
    /// <summary>How long a string may be.</summary>
    public const int MaxStringBytes = 4 << 20;

    private const int LookInstructions = 500;
    private const int LookSteps = 5; // What so many instructions take, in microseconds.
    private const int KeptStackMax = 10_000;

    private static readonly LuaTable Protection = ReadOnlyTable.MetatableFor(BaseLibrary.Globals);

    // One whose script has failed does not come back: it may have left things behind.
    private static readonly ConcurrentBag<ScriptEngine> Idle = [];

    private readonly LuaState _state = LuaState.Create();

    private ScriptEngine()
    {
        _state.OpenStringLibrary();
        var strings = _state.Environment["string"].Read<LuaTable>(); // Where "text":upper() finds it.
        strings.Clear();
        foreach (var (name, value) in StringLibrary.Members)
        {
            strings[name] = value;
        }

        var look = Scripting.LuaCall.CreateFunction("look", static call =>
        {
            call.ScriptRun.Charge(LookSteps);
            return call.Return();
        });
        _state.SetHook(look, "", LookInstructions);
    }

    /// <summary>Runs a script, or a function of a library. An error ends it, and what it wrote before stays.</summary>
    /// <param name="execute">Carries out a command for the script.</param>
    /// <param name="request">Its keys and arguments, behind their number.</param>
    /// <param name="function">
    /// Its name, in capitals or not; null for a script. Its library begins anew each time.
    /// </param>
    /// <exception cref="ScriptLimitException">It takes too much.</exception>
    /// <exception cref="OffloadRequiredException">It takes too long for this thread.</exception>
    public static Reply Run(
        Script script,
        ScriptCommandExecutor execute,
        Transaction keys,
        Arguments request,
        int keyCount,
        bool isReadOnly,
        string? function = null)
    {
        var names = RedisLibrary.ArrayOf(request, 3, keyCount);
        var values = RedisLibrary.ArrayOf(request, 3 + keyCount, request.Count - 3 - keyCount);
        var run = new ScriptContext(keys, execute)
        {
            Globals = function is null ? GlobalsOf(("KEYS", names), ("ARGV", values)) : GlobalsOf(),
            IsReadOnly = isReadOnly || script.IsReadOnly,
        };
        try
        {
            return Use(run, engine => RedisLibrary.ToReply(
                run,
                function is null
                    ? engine.Run(script.Code, run)
                    : engine.Call(script, run, function, names, values))) with
            {
                Publications = run.Publications,
            };
        }
        catch (LuaRuntimeException e)
        {
            return Describe(e, script, function) with { Publications = run.Publications };
        }
    }

    /// <summary>Finds out which functions a library has.</summary>
    /// <exception cref="CommandException">It does not say so.</exception>
    /// <inheritdoc cref="Run"/>
    public static List<LibraryFunction> LoadLibrary(Script library, Transaction keys)
    {
        var run = new ScriptContext(keys, static (_, _, _) => throw new UnreachableException())
        {
            Globals = GlobalsOf()
        };
        try
        {
            return Use(run, engine => engine.Load(library, run));
        }
        catch (LuaRuntimeException e)
        {
            throw new CommandException($"ERR Error registering functions: {BaseLibrary.ErrorOf(e)}");
        }
    }

    private static LuaTable GlobalsOf(params ReadOnlySpan<(string Name, LuaTable Value)> own)
    {
        var globals = new LuaTable(0, 4);
        foreach (var (name, value) in own)
        {
            globals[name] = value;
        }

        globals["_G"] = globals;
        globals.Metatable = Protection;
        return globals;
    }

    private static T Use<T>(ScriptContext run, Func<ScriptEngine, T> use)
    {
        var engine = Idle.TryTake(out var idle) ? idle : new ScriptEngine();
        ScriptContext.Put(engine._state, run);
        try
        {
            var result = use(engine);
            ScriptContext.Put(engine._state, null);
            if (engine._state.Stack.GetBuffer().Length <= KeptStackMax && !engine._state.IsRunning)
            {
                Idle.Add(engine);
            }

            return result;
        }
        catch (OperationCanceledException e)
        {
            ExceptionDispatchInfo.Throw(CauseOf(e));
            throw;
        }
    }

    private LuaValue Run(Prototype code, ScriptContext run)
    {
        var count = Scripting.LuaCall.Now(_state.RunAsync(new LuaClosure(_state, code, run.Globals)));
        var result = count == 0 ? LuaValue.Nil : _state.Stack[0];
        _state.Stack.PopUntil(0);
        return result;
    }

    private List<LibraryFunction> Load(Script library, ScriptContext run)
    {
        run.RegisteredFunctions = [];
        Run(library.Code, run);
        var functions = run.RegisteredFunctions;
        run.RegisteredFunctions = null;
        return functions;
    }

    private LuaValue Call(Script library, ScriptContext run, string name, LuaTable keys, LuaTable values)
    {
        var function = Load(library, run)
                .Find(function => function.Name.Equals(name, StringComparison.OrdinalIgnoreCase))
            ?? throw new CommandException("ERR Function not found");
        var isReader = function.Flags.Contains(Script.ReadOnlyFlag);
        CommandException.ThrowIf(
            run.IsReadOnly && !isReader, "ERR Can not execute a script with write flag using *_ro command.");
        run.IsReadOnly = isReader;
        return Scripting.LuaCall.Now(_state.CallAsync(function.Callback, [keys, values])).FirstOrDefault();
    }

    private static Reply Describe(LuaRuntimeException e, Script script, string? function)
    {
        var error = BaseLibrary.ErrorOf(e);
        var place = script.IsLibrary ? "user_function" : "user_script";
        var text = error.TryRead<LuaTable>(out var table)
            ? Scripting.LuaCall.TextOf(table["err"]) ?? "ERR unknown error"
            : $"ERR {error}";
        var line = e.Message.Split(':') is [_, var where, var number, ..] && where == $" {place}" ? $":{number}" : "";
        return RedisLibrary.Line(ReplyKind.Error, $"{text} script: {function ?? script.Name}, on @{place}{line}.");
    }

    // The library wraps what ends a script.
    private static Exception CauseOf(Exception e) =>
        e is LuaCanceledException or { InnerException: StorageException } ? CauseOf(e.InnerException!) : e;
}
