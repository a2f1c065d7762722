using KvStore.Commands;
using KvStore.Node.Sharding;
using KvStore.Resp;
using KvStore.Scripting;
using KvStore.Storage;
using static KvStore.Commands.CommandFlags;

namespace KvStore.Node.Redis;

/// <summary>
/// The commands for Lua scripts. A script executes optimistically like any other command, possibly more than once, and
/// only its effects are replicated.
/// </summary>
internal static class ScriptCommands
{
    public static ScriptCommand[] All { get; } =
    [
        new("eval", arity: -3, Write | NoScript, AclCategories.Scripting, KeyAccess.ReadWrite,
            (txn, request) => Eval(txn, request, isReadOnly: false)),
        new("evalsha", arity: -3, Write | NoScript, AclCategories.Scripting, KeyAccess.ReadWrite,
            (txn, request) => EvalSha(txn, request, isReadOnly: false)),
        new("eval_ro", arity: -3, ReadOnly | NoScript, AclCategories.Scripting, KeyAccess.Read,
            (txn, request) => Eval(txn, request, isReadOnly: true)),
        new("evalsha_ro", arity: -3, ReadOnly | NoScript, AclCategories.Scripting, KeyAccess.Read,
            (txn, request) => EvalSha(txn, request, isReadOnly: true)),
        new("script", arity: -2, Write | NoScript, AclCategories.Scripting,
        [
            new("exists", arity: -3, AclCategories.None, "EXISTS <sha1> ...", Exists) { IsReadOnly = true },
            new("flush", arity: -2, AclCategories.None, "FLUSH [ASYNC|SYNC]", Flush),
            new("kill", arity: 2, AclCategories.None, "KILL", Kill) { IsReadOnly = true },
            new("load", arity: 3, AclCategories.None, "LOAD <code>", Load) { RunsOnFollower = true },
            new("debug", AclCategories.None) { Arity = 3 },
        ]),
    ];

    /// <summary>The reply to <c>SCRIPT KILL</c> or <c>FUNCTION KILL</c> if there is nothing to kill.</summary>
    public static Reply NotBusy => Reply.Error("NOTBUSY No scripts in execution right now.");

    /// <summary>Executes a command for <c>redis.call</c>, with the permissions of the script's caller.</summary>
    /// <param name="isReadOnly">Whether the script may neither write nor publish.</param>
    /// <exception cref="CommandException">The command is invalid or denied, or the caller is unknown.</exception>
    public static Reply ExecuteFromScript(Transaction txn, Arguments request, bool isReadOnly)
    {
        var caller = IRedisCaller.Require(txn);
        var found = caller.Commands.Find(request[0].Span)
            ?? throw new CommandException("ERR Unknown Redis command called from script");
        if (found is not DataCommand command || command.Has(NoScript))
        {
            throw new CommandException("ERR This Redis command is not allowed from script");
        }

        CommandException.ThrowIf(
            isReadOnly && command.Has(Write | CommandFlags.PubSub),
            "ERR Write commands are not allowed from read-only scripts.");
        CommandException.ThrowIf(
            !command.AcceptsArgumentCount(request.Count), "ERR Wrong number of args calling Redis command from script");
        caller.Authorize(command, request, AclContext.Lua, txn);
        command.ValidateArguments(request);
        if (command.IsWrite && caller.ReadOnlyError is { } error)
        {
            // The client must see this error to look for the leader, so the script may not catch it.
            throw new ScriptLimitException(error);
        }

        caller.TrackKeys(command, request, pinned: txn.IsPinned ? txn : null);
        var reply = command.ExecuteNested(txn, request);
        caller.OnScriptCall(command, request, txn);
        return reply is { Kind: ReplyKind.ReceiverCount, Publications: [var publication] }
            ? reply with { Number = caller.CountReceivers(publication, txn) }
            : reply;
    }

    /// <summary>Runs a script or a function. On a dedicated thread it can be killed.</summary>
    /// <inheritdoc cref="ScriptEngine.Run"/>
    public static Reply Run(
        Script script, Transaction txn, Arguments request, int keyCount, bool isReadOnly, string? functionName) =>
        txn.Budget.MaxSteps < long.MaxValue || txn.Budget.Checkpoint is null
            ? RunInEngine(script, txn, request, keyCount, isReadOnly, functionName, memory: null)
            : RunKillable(script, txn, request, keyCount, isReadOnly, functionName);

    /// <summary>Handles <c>SCRIPT KILL</c> and <c>FUNCTION KILL</c> in <c>MULTI</c>, which runs on its own.</summary>
    public static Reply Kill(Transaction txn, Arguments request) => NotBusy;

    /// <summary>
    /// Returns whether a <c>FLUSH</c> subcommand has no argument, or just <c>ASYNC</c> or <c>SYNC</c>.
    /// </summary>
    public static bool HasValidFlushMode(Arguments request) =>
        request.Count == 2 || (request.Count == 3 && (request.Is(2, "ASYNC"u8) || request.Is(2, "SYNC"u8)));

    private static Reply RunKillable(
        Script script, Transaction txn, Arguments request, int keyCount, bool isReadOnly, string? functionName) =>
        IRedisCaller.Require(txn).RunningScripts.Run(
            txn,
            isFunction: functionName is not null,
            memory => RunInEngine(script, txn, request, keyCount, isReadOnly, functionName, memory));

    private static Reply RunInEngine(
        Script script,
        Transaction txn,
        Arguments request,
        int keyCount,
        bool isReadOnly,
        string? functionName,
        ScriptMemory? memory)
    {
        if (txn.Catalog.Slots is not { } slots)
        {
            var onFlags = !isReadOnly && txn.Caller is RedisConnection { Reads.ScriptRedirect: { } redirect }
                ? RedirectWriters(redirect)
                : null;
            return ScriptEngine.Run(
                script, ExecuteFromScript, txn, request, keyCount, isReadOnly, functionName, memory, onFlags);
        }

        var guard = new ScriptSlotGuard(slots, IRedisCaller.Require(txn).Commands, ExecuteFromScript, request);
        guard.ThrowIfMoved(keyCount);
        return ScriptEngine.Run(
            script, guard.Execute, txn, request, keyCount, isReadOnly, functionName, memory, guard.OnFlags);
    }

    // As in Valkey, the flags decide. A script without a shebang line has none, and gets READONLY at its first write.
    private static Action<IReadOnlyList<string>> RedirectWriters(string redirect) => flags =>
    {
        if (!flags.Contains("no-writes"))
        {
            throw new ScriptLimitException(redirect);
        }
    };

    private static Reply Eval(Transaction txn, Arguments request, bool isReadOnly)
    {
        var keyCount = ScriptCommand.ParseKeyCount(request);
        var script = Script.GetOrCompile(request[1].Span, txn);
        ScriptCache.Add(txn, script.Name, request[1], isReadOnly, isEvictable: true);
        return Run(script, txn, request, keyCount, isReadOnly, functionName: null);
    }

    private static Reply EvalSha(Transaction txn, Arguments request, bool isReadOnly)
    {
        var keyCount = ScriptCommand.ParseKeyCount(request);
        var source = ScriptCache.Find(txn, request[1])
            ?? throw new CommandException("NOSCRIPT No matching script. Please use EVAL.");
        var script = Script.GetOrCompile(request[1].Span, source.Span, txn);
        return Run(script, txn, request, keyCount, isReadOnly, functionName: null);
    }

    private static Reply Load(Transaction txn, Arguments request)
    {
        var sha1 = Script.GetOrCompile(request[2].Span, txn).Name;
        ScriptCache.Add(txn, sha1, request[2], isReadOnly: false, isEvictable: false);
        return sha1;
    }

    private static Reply Exists(Transaction txn, Arguments request) =>
        request.Rest.Skip(1).Select(sha1 => (Reply)(ScriptCache.Find(txn, sha1) is null ? 0 : 1)).ToArray();

    private static Reply Flush(Transaction txn, Arguments request)
    {
        CommandException.ThrowIf(!HasValidFlushMode(request), "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
        ScriptCache.Clear(txn);
        return Reply.Ok;
    }
}
