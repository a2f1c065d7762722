using KvStore.Node.Redis.Acl;
using KvStore.Node.Redis.Metadata;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Redis.Connection;

/// <summary>
/// The commands queued between <c>MULTI</c> and <c>EXEC</c>. They execute in one transaction and become one log entry,
/// so they take effect atomically.
/// </summary>
/// <remarks>
/// A transaction can be executed several times, or not take effect at all. Commands that act on the connection or the
/// node, such as <c>CLIENT SETNAME</c>, are therefore deferred until it has succeeded.
/// </remarks>
internal sealed class MultiState
{
    private const int MaxCommands = 10_000;
    private const int MaxReplyBytes = 8 << 20;
    private const int LongRunningThreshold = 1_000;
    private const string TooLarge = "ERR the transaction is too large";

    private static readonly string TooManyReplyBytes =
        $"ERR the command was skipped, because the transaction's server commands have returned {MaxReplyBytes} bytes";

    private readonly List<(DataCommand Command, Arguments Request)> _queued = [];
    private readonly List<(int Position, ExecutableCommand Command, Arguments Request)> _deferred = [];
    private int _receivedCount;
    private long _receivedBytes;

    public int Count => _queued.Count + _deferred.Count;

    /// <summary>Whether the commands are so many or so large that they must execute on a dedicated thread.</summary>
    public bool IsLongRunning => Count > LongRunningThreshold || _receivedBytes > Limits.LargeBytes;

    /// <summary>The size of the requests so far.</summary>
    public long ReceivedBytes => _receivedBytes;

    /// <summary>Whether a command was rejected instead of queued, in which case <c>EXEC</c> must abort.</summary>
    public bool HasErrors => _receivedCount > Count;

    public bool IsWrite => _queued.Exists(queued => queued.Command.IsWrite);

    /// <summary>Whether a follower can execute the commands, as long as no script in them tries to write.</summary>
    public bool RunsOnFollower => _queued.TrueForAll(queued => queued.Command.RunsOnFollower(queued.Request));

    public bool HasScripts => _queued.Exists(queued => queued.Command.Categories.HasFlag(AclCategories.Scripting));

    public bool HasDeferredCommands => _deferred.Count > 0;

    /// <summary>Whether the client's later commands depend on this transaction for their database.</summary>
    public bool SelectsDatabase => _queued.Exists(queued => queued.Command.Has(CommandFlags.SelectsDatabase));

    /// <summary>
    /// Estimates the memory that the requests and their replies occupy while <c>EXEC</c> is in flight.
    /// </summary>
    public long EstimateBytes() => _queued.Sum(queued => queued.Command.EstimateBytes(queued.Request));

    /// <summary>Returns the first key, which represents the transaction; empty if there is none.</summary>
    public ReadOnlyMemory<byte> GetFirstKey()
    {
        foreach (var (command, request) in _queued)
        {
            if (command.Keys.HasFixedKeys)
            {
                return request[command.Keys.First];
            }
        }

        return default;
    }

    /// <summary>Registers the keys that the commands will read, for client-side caching.</summary>
    public void TrackKeys(RedisConnection connection)
    {
        foreach (var (command, request) in _queued)
        {
            connection.TrackKeys(command, request);
        }
    }

    /// <summary>Records a request that was rejected before it reached <see cref="Enqueue"/>.</summary>
    public void OnRejected() => _receivedCount++;

    /// <summary>Validates and queues a request.</summary>
    /// <exception cref="CommandException">The request is rejected, which also sets <see cref="HasErrors"/>.</exception>
    public Reply Enqueue(Arguments request, IRedisCaller caller)
    {
        _receivedCount++;
        _receivedBytes += request.ByteCount;
        var command = ExecutableCommand.Resolve(caller.Commands, request);
        caller.Authorize(command, request, AclContext.Multi);
        command.ValidateArguments(request);
        CommandException.ThrowIf(
            command.Has(CommandFlags.NoMulti) || command.FindSubcommand(request) is { IsNoMulti: true },
            "ERR Command not allowed inside a transaction");
        CommandException.ThrowIfOverLimit(TooLarge, _receivedCount, MaxCommands, "commands");
        CommandException.ThrowIfOverLimit(TooLarge, _receivedBytes, Limits.MaxRequestBytes);
        if (_receivedCount > Count + 1)
        {
            return Reply.Status("QUEUED"); // EXEC is going to abort, so the request need not be kept.
        }

        if (command is DataCommand dataCommand)
        {
            _queued.Add((dataCommand, request.Copy()));
        }
        else
        {
            _deferred.Add((Count, command, request.Copy()));
        }

        return Reply.Status("QUEUED");
    }

    /// <summary>Executes the queued commands, and returns the reply to <c>EXEC</c>.</summary>
    public Reply Execute(Transaction txn)
    {
        var replies = Reply.Array(_queued
            .TakeWhile(_ => !txn.ExceedsWriteLimit)
            .Select(queued => Execute(txn, queued.Command, queued.Request)));
        if (replies.Kind == ReplyKind.Error && !txn.HasCacheMiss)
        {
            txn.Begin(txn.NowMs); // The reply is too large, so all writes are discarded.
        }

        // A non-null list makes the pub/sub broker look for publications in the nested replies.
        return replies with { Publications = [] };
    }

    /// <summary>Executes the deferred commands if the transaction has succeeded, and adds their replies.</summary>
    /// <param name="execReply">The final result of <see cref="Execute(Transaction)"/>, or why there is none.</param>
    public async Task<Reply> ExecuteDeferredAsync(RedisConnection connection, Reply execReply)
    {
        if (execReply.Kind != ReplyKind.Array)
        {
            return execReply;
        }

        var replies = execReply.Items!.ToList();
        var bytes = 0L;
        foreach (var (position, command, request) in _deferred)
        {
            Reply reply;
            try
            {
                CommandException.ThrowIf(bytes > MaxReplyBytes, TooManyReplyBytes);
                connection.Session.Refresh();
                connection.Session.Authorize(command, request, AclContext.Multi);
                reply = await command.ExecuteAfterTransactionAsync(connection, request);
            }
            catch (CommandException e)
            {
                reply = e.Reply;
            }

            bytes += reply.CountTextBytes();
            replies.Insert(position, reply);
        }

        return execReply with { Items = [.. replies] };
    }

    private static Reply Execute(Transaction txn, DataCommand command, Arguments request)
    {
        try
        {
            // The user's permissions can have changed since the command was queued.
            IRedisCaller.Require(txn).Authorize(command, request, AclContext.Multi);
            return command.ExecuteNested(txn, request);
        }
        catch (CommandException e)
        {
            return e.Reply;
        }
    }
}
