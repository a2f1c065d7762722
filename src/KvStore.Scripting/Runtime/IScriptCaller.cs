using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Scripting;

/// <summary>The client on whose behalf a script runs.</summary>
public interface IScriptCaller
{
    /// <summary>Returns whether the client's user has permission for a request.</summary>
    /// <exception cref="CommandException">The command is unknown, or the number of arguments is wrong.</exception>
    bool MayExecute(Arguments request, Transaction txn);
}
