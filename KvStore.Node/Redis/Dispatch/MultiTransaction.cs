using KvStore.Commands;
using KvStore.Node.Sharding;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>
/// Executes the commands that were queued between <c>MULTI</c> and <c>EXEC</c>. The data commands execute in one
/// transaction and become one log entry, so they take effect atomically.
/// </summary>
/// <remarks>
/// A transaction can be executed several times, or not take effect at all. Commands that act on the connection or the
/// node, such as <c>CLIENT SETNAME</c>, therefore execute only after it has succeeded.
/// </remarks>
internal sealed class MultiTransaction(MultiState multi)
{
    private const int MaxReplyBytes = 8 << 20;
    private const int StepsPerError = 20; // Most are exceptions.

    private static readonly string TooManyReplyBytes =
        $"ERR the command was skipped, because the transaction's server commands have returned {MaxReplyBytes} bytes";

    private readonly List<(DataCommand Command, Arguments Request)> _dataCommands =
    [
        .. from queued in multi.Queued
           where queued.Command is DataCommand
           select ((DataCommand)queued.Command, queued.Request),
    ];

    public bool IsWrite => _dataCommands.Exists(queued => queued.Command.IsWrite);

    /// <summary>Whether a follower can execute the commands, as long as no script in them tries to write.</summary>
    public bool RunsOnFollower =>
        _dataCommands.TrueForAll(queued => queued.Command.RunsOnFollower(queued.Request));

    public bool HasScripts =>
        _dataCommands.Exists(queued => queued.Command.Categories.HasFlag(AclCategories.Scripting));

    public bool HasConnectionCommands => _dataCommands.Count < multi.Count;

    /// <summary>Returns whether the client's later commands depend on this transaction for their database.</summary>
    /// <remarks>StackExchange.Redis selects the same database again after each command that it does not know.</remarks>
    public bool MayLeaveDatabase(int current) => _dataCommands.Exists(queued =>
        queued.Command.Has(CommandFlags.SelectsDatabase)
        && !(Arguments.TryParseInteger(queued.Request[1].Span, out var selected) && selected == current));

    /// <summary>
    /// Estimates the memory that the requests and their replies occupy while <c>EXEC</c> is in flight.
    /// </summary>
    public long EstimateBytes() => _dataCommands.Sum(queued => queued.Command.EstimateBytes(queued.Request));

    /// <summary>Returns the first key, which represents the transaction; empty if there is none.</summary>
    public ReadOnlyMemory<byte> GetFirstKey() =>
        _dataCommands.Select(queued => queued.Command.GetFirstKey(queued.Request)).FirstOrDefault(key => !key.IsEmpty);

    /// <summary>Returns the context of a queued <c>TRACEPARENT</c>, or null.</summary>
    public ActivityContext? FindTraceParent() =>
        _dataCommands.Select(queued => TraceParent.Find(queued.Request)).FirstOrDefault(context => context is not null);

    /// <summary>
    /// Returns the name in OpenTelemetry's Redis conventions: <c>multi</c>, and the command if all are the same.
    /// </summary>
    public string GetOperationName()
    {
        var first = _dataCommands.Find(queued => !IsAuxiliary(queued.Command)).Command;
        var isUniform = _dataCommands.TrueForAll(queued => queued.Command == first || IsAuxiliary(queued.Command));
        return isUniform && first is not null ? $"multi {first.Name}" : "multi";

        static bool IsAuxiliary(Command command) =>
            command.Has(CommandFlags.PrecedesCommand) || command.Has(CommandFlags.SelectsDatabase);
    }

    /// <summary>Registers the keys that the commands will read, for client-side caching.</summary>
    public void TrackKeys(RedisConnection connection)
    {
        foreach (var (command, request) in _dataCommands)
        {
            connection.TrackKeys(command, request);
        }
    }

    /// <summary>Validates a request, and queues it.</summary>
    /// <param name="route">On a shard, returns the error for a request that belongs elsewhere.</param>
    /// <returns>Null on success; otherwise the error, after which <c>EXEC</c> must abort.</returns>
    /// <exception cref="CommandException">An argument is too long, with the same consequence.</exception>
    public static string? CheckAndQueue(
        MultiState multi, Arguments request, IRedisCaller caller, Func<Command, Arguments, string?>? route = null)
    {
        multi.OnReceived(request);
        if (!CommandDispatcher.TryResolve(caller.Commands, request, out var command, out var error))
        {
            return error;
        }

        command.ValidateSubcommand(request);
        if (caller.CheckPermission(command, request, AclContext.Multi) is { } denial)
        {
            return denial;
        }

        command.ValidateArguments(request);
        if (command.Has(CommandFlags.NoMulti) || command.FindSubcommand(request) is { IsNoMulti: true })
        {
            return "ERR Command not allowed inside a transaction";
        }

        if (route is not null)
        {
            if (route(command, request) is { } redirection)
            {
                return redirection;
            }

            multi.Slot = RequestSlots.Combine(multi.Slot, RequestSlots.Find(command, request));
        }

        var refusal = caller.ReadOnlyError ?? (caller as RedisConnection)?.Reads.FindRedirect();
        if (refusal is not null && command.NeedsLeader(request))
        {
            return refusal;
        }

        multi.Add(command, request);
        return null;
    }

    /// <summary>
    /// Handles a request that was rejected before it could start. An open transaction must then abort, and a rejected
    /// <c>EXEC</c> discards it at once.
    /// </summary>
    /// <returns>The reply to the request.</returns>
    public static Reply OnRejected(RedisConnection connection, Arguments request, Reply error)
    {
        if (!request.Is(0, "EXEC"u8))
        {
            connection.Multi?.OnRejected();
            return error;
        }

        connection.Multi = null;
        connection.WatchedKeys = null;
        var text = error.Text.Span;
        var reason = Encoding.UTF8.GetString(text.StartsWith("ERR "u8) ? text["ERR ".Length..] : text);
        return Reply.Error($"EXECABORT Transaction discarded because of: {reason}");
    }

    /// <summary>Executes the data commands, and returns the reply to <c>EXEC</c>.</summary>
    public Reply Execute(Transaction txn)
    {
        // A shard channel has a slot, but no key by which the transaction would notice a move.
        if (multi.Slot >= 0 && txn.Catalog.Slots is { } slots && !slots.Owns(multi.Slot))
        {
            throw new SlotMovedException(multi.Slot, slots.GetOwner(multi.Slot));
        }

        var replies = new Reply[_dataCommands.Count];
        var bytes = 0L;
        for (var i = 0; i < replies.Length && !txn.Budget.IsTooLarge; i++)
        {
            replies[i] = Execute(txn, _dataCommands[i].Command, _dataCommands[i].Request);
            txn.Budget.Steps += replies[i].Kind == ReplyKind.Error ? StepsPerError : 1;
            bytes += replies[i].EstimateMemoryBytes();
            HandlerLimits.ThrowIfReplyTooLarge(txn, bytes);
            txn.CloseUnwrittenTrees();
        }

        // A non-null list makes the pub/sub broker look for publications in the nested replies.
        return new Reply(ReplyKind.Array, Items: replies) { Publications = [] };
    }

    /// <summary>Executes the other commands if the transaction has succeeded, and adds their replies.</summary>
    /// <param name="execReply">The final result of <see cref="Execute(Transaction)"/>, or why there is none.</param>
    public async Task<Reply> ExecuteConnectionCommandsAsync(RedisConnection connection, Reply execReply)
    {
        if (execReply.Kind != ReplyKind.Array)
        {
            return execReply;
        }

        // No recovery can use this reply, whose errors may quote a password.
        connection.Relay?.IsReplySecret |= HasConnectionCommands;
        var dataReplies = new Queue<Reply>(execReply.Items!);
        var replies = new List<Reply>(multi.Count);
        var bytes = 0L;
        foreach (var (command, request) in multi.Queued)
        {
            if (command is DataCommand)
            {
                replies.Add(dataReplies.Dequeue());
                continue;
            }

            Reply reply;
            try
            {
                CommandException.ThrowIf(bytes > MaxReplyBytes, TooManyReplyBytes);
                connection.Session.Refresh();
                ((IRedisCaller)connection).Authorize(command, request, AclContext.Multi);
                CommandException.ThrowIf(
                    connection.IsReader && BroadcastExecution.AppliesTo(command, request),
                    "ERR In a transaction, this command would reach only one node of the reader endpoint. "
                    + "Send it by itself.");
                reply = await ((IExecutableCommand)command).ExecuteAfterTransactionAsync(connection, request);
            }
            catch (CommandException e)
            {
                reply = e.Reply;
            }

            bytes += reply.CountTextBytes();
            replies.Add(reply);
        }

        return execReply with { Items = [.. replies] };
    }

    private static Reply Execute(Transaction txn, DataCommand command, Arguments request)
    {
        try
        {
            // The user's permissions can have changed since the command was queued.
            var caller = IRedisCaller.Require(txn);
            caller.Authorize(command, request, AclContext.Multi, txn);
            var reply = command.ExecuteNested(txn, request);
            if (reply is { Kind: ReplyKind.ReceiverCount, Publications: [var publication] })
            {
                caller.CountReceivers(publication, txn); // This charges the delivery, which fills in the count.
            }

            return reply;
        }
        catch (CommandException e)
        {
            return e.Reply;
        }
    }
}
