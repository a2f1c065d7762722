using KvStore.Commands;
using KvStore.Resp;
using KvStore.Scripting;
using KvStore.Search;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Redis;

/// <summary>
/// The client on whose behalf a transaction executes. Scripts and <c>EXEC</c> need it for ACL checks that cannot be
/// made before execution.
/// </summary>
internal interface IRedisCaller : ISearchCaller, IScriptCaller
{
    /// <summary>The command table in which the client's nested commands are looked up.</summary>
    CommandTable Commands { get; }

    /// <summary>The scripts that only this node knows.</summary>
    LocalScriptCache LocalScripts { get; }

    /// <summary>What the client holds of the node's memory.</summary>
    MemoryAccount Account { get; }

    /// <summary>The node's running scripts.</summary>
    RunningScripts RunningScripts { get; }

    /// <summary>The error for a script that tries to write while it runs on a follower; null on the leader.</summary>
    string? ReadOnlyError { get; }

    /// <inheritdoc cref="IDataCaller.Require"/>
    static new IRedisCaller Require(Transaction txn) => txn.Caller as IRedisCaller ?? throw CreateUnknownError();

    /// <summary>Checks that the client may execute a request.</summary>
    /// <param name="context">One of the <see cref="AclContext"/> constants.</param>
    /// <param name="txn">The transaction of the handler that asks, if one does. A denial is its side effect.</param>
    /// <returns>Null if it may; the error if the client is not authenticated, or lacks a permission.</returns>
    string? CheckPermission(Command command, Arguments request, string context, Transaction? txn = null);

    /// <summary>Throws the error of <see cref="CheckPermission"/>, if there is one.</summary>
    /// <exception cref="CommandException">The client is not authenticated, or lacks a permission.</exception>
    void Authorize(Command command, Arguments request, string context, Transaction? txn = null)
    {
        if (CheckPermission(command, request, context, txn) is { } error)
        {
            throw new CommandException(error);
        }
    }

    /// <summary>Returns whether the client may execute a request, without logging a denial.</summary>
    bool IsPermitted(Command command, Arguments request, Transaction txn);

    T IScriptCaller.RunKillable<T>(Transaction txn, bool isFunction, Func<ScriptMemory, T> run) =>
        RunningScripts.Run(txn, isFunction, run);

    bool IScriptCaller.MayExecute(Arguments request, Transaction txn)
    {
        var command = Commands.Find(request[0].Span)
            ?? throw new CommandException("ERR Invalid command passed to redis.acl_check_cmd()");
        CommandException.ThrowIf(
            !command.AcceptsArgumentCount(request.Count), "ERR Wrong number of args for redis.acl_check_cmd()");
        return IsPermitted(command, request, txn);
    }

    /// <summary>Registers the keys that a command is about to read, if the client caches them.</summary>
    /// <param name="pinned">
    /// The transaction, if it reads a pinned state. The keys that may have changed since the pin are then invalidated,
    /// because their change may have found no registration.
    /// </param>
    void TrackKeys(Command command, Arguments request, Transaction? pinned = null);

    /// <summary>Reports a command that a script has executed to <c>MONITOR</c>, as a side effect.</summary>
    void OnScriptCall(Command command, Arguments request, Transaction txn);

    /// <summary>Returns how many followers had acknowledged the client's last write when it completed.</summary>
    /// <exception cref="CommandException">This node is not the leader.</exception>
    int CountAcknowledgements();

    /// <summary>Counts the subscriptions on this node that a message would reach now.</summary>
    int CountReceivers(Publication publication, Transaction txn);
}
