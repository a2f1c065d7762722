using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Scripting;

/// <summary>The client on whose behalf a script runs.</summary>
public interface IScriptCaller
{
    /// <summary>Returns whether the client's user has permission for a request.</summary>
    /// <exception cref="CommandException">The command is unknown, or the number of arguments is wrong.</exception>
    bool MayExecute(Arguments request, Transaction txn);

    /// <summary>Compiles or runs Lua code so that it can be killed, and counts toward the client's memory.</summary>
    /// <exception cref="ExecutionAbortedException">It was killed, or there is no memory for it.</exception>
    T RunKillable<T>(Transaction txn, bool isFunction, Func<ScriptMemory, T> run);

    /// <summary>Calls <see cref="RunKillable"/> if the transaction has a client and a dedicated thread.</summary>
    internal static T Run<T>(Transaction txn, bool isFunction, Func<ScriptMemory, T> run) =>
        txn is { Caller: IScriptCaller caller, Budget.MaxSteps: long.MaxValue }
            ? caller.RunKillable(txn, isFunction, run)
            : run(new ScriptMemory(txn));
}
