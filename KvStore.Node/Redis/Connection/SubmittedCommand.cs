using System.Runtime.CompilerServices;
using KvStore.Commands;
using KvStore.Node.ExactlyOnce;
using KvStore.Node.Execution;
using KvStore.Node.Listeners;
using KvStore.Node.Replication;
using KvStore.Node.Telemetry;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Redis;

/// <summary>
/// A Redis command on its way through the replication loop. Wraps the request as a <see cref="PendingCommand"/>, and
/// translates the resulting <see cref="WriteResult"/> into a reply.
/// </summary>
internal sealed class SubmittedCommand : IPendingReply, IRelayedCommand
{
    private readonly RedisConnection _connection;
    private readonly DataHandler _handler;
    private readonly Arguments _request;
    private readonly bool _isRedirected; // Whether a follower replies with REDIRECT in place of READONLY.
    private readonly int _database;
    private readonly bool _isWrite;
    private readonly bool _isResp3;
    private readonly (long Start, long End) _relayedRequest; // Its positions, if a proxy has sent it.
    private readonly Activity? _span;
    private readonly PendingCommand _pending;
    private Reply _reply; // From the most recent execution.
    private bool _hasLargeReply;
    private (int Hits, int Misses) _lookups;
    private MemoryCharge _replyCharge;
    private StrongBox<Reply>? _unblockReply; // Set once: by Unblock, or when it is too late for that.

    /// <summary>Prepares the command for <see cref="SubmitAsync"/>.</summary>
    /// <param name="key">The first key; empty if there is none.</param>
    /// <param name="request">A copy of the request that outlives the connection's receive buffer.</param>
    /// <param name="bytes">The memory that the request and its reply occupy while the command is in flight.</param>
    /// <param name="isExpensive">Whether the command starts on a dedicated thread even if its request is small.</param>
    /// <param name="runsInOrder">See <see cref="PendingCommand.RunsInOrder"/>. The request must be small.</param>
    /// <param name="wait">
    /// The keys to block on while the handler returns a null reply, and the type that wakes it; null not to block.
    /// </param>
    public SubmittedCommand(
        RedisConnection connection,
        string name,
        bool isWrite,
        ReadOnlyMemory<byte> key,
        DataHandler handler,
        Arguments request,
        long bytes = 0,
        bool isExpensive = false,
        bool runsInOrder = false,
        (IEnumerable<ReadOnlyMemory<byte>> Keys, DataType? Type)? wait = null)
    {
        _connection = connection;
        _handler = handler;
        _request = request;
        _database = connection.Database;
        _isWrite = isWrite;
        _isRedirected = connection is { FollowsRedirects: true, Server.Shards: null }
            && name is not ("acl" or "config");
        _isResp3 = connection.Replies.IsResp3;
        _relayedRequest = connection.Relay?.CurrentRequest ?? default;
        _replyCharge = new MemoryCharge(connection.Account, MemoryUse.Commands);
        RequestMemoryBytes = request.MemoryBytes;
        _span = isWrite ? CommandSpan.Start(connection, name, key.Span) : null;
        _pending = new PendingCommand(key.ToArray(), connection.Server.Time.GetTimestamp())
        {
            Execute = Execute,
            IsReadOnly = !isWrite,
            IsExpensive = isExpensive || request.ByteCount > Limits.LargeBytes,
            RunsInOrder = runsInOrder,
            RequestBytes = bytes,
            Pipeline = connection.Replies.Pipeline,
            Relayed = connection.Relay is null ? null : this,
            Trace = _span?.Context ?? default,
            ClientClosed = connection.Disconnected,
            RequiresCommit = true, // A Redis reply cannot express that a write is not yet committed.
            AllowsLeaseRead = true,
            Writer = isWrite && connection.Tracking is { } tracking
                ? new TrackedWrite(tracking, connection.Invalidations.BeginWrite(), tracking.IsNoLoop)
                : null,
            BlockingKeys = wait?.Keys.Select(blockingKey => new DatabaseKey(_database, blockingKey.ToArray())).ToList(),
            BlockingType = wait?.Type,
        };
    }

    public Task Completion => _pending.Completion;

    public long Bytes => _pending.RequestBytes;

    /// <summary>The request; empty if the handler has no use for it.</summary>
    public Arguments Request => _request;

    /// <summary>How long the command has kept its connection busy, as by running on that thread.</summary>
    public TimeSpan CallTime { private get; set; }

    /// <summary>How long a completed command has taken to run, on its connection's thread or on another.</summary>
    public TimeSpan RunTime => _pending.RunTime > CallTime ? _pending.RunTime : CallTime;

    /// <summary>The memory that the request occupies.</summary>
    public long RequestMemoryBytes { private get; init; }

    /// <summary>
    /// Whether a reply without a log entry is left to <see cref="RelayedSession.Record"/>, which keeps arguments out of
    /// the log. The client's next command must then wait for this one.
    /// </summary>
    public bool HasSecretArguments { private get; init; }

    /// <summary>
    /// Whether the command changes the session, so that a recovery must run it again, and not find its reply in a
    /// receipt. One that has failed has its reply logged like any other.
    /// </summary>
    public bool IsRepeatable { private get; init; }

    /// <remarks>A large request stays with <see cref="ClientMemory"/>, which has reserved its memory.</remarks>
    public long HeldBytes => RequestMemoryBytes > Limits.LargeBytes ? 0 : RequestMemoryBytes;

    /// <summary>Whether the command executes on a dedicated thread, where later commands could overtake it.</summary>
    public bool IsLongRunning => _pending.Mode.IsOnDedicatedThread;

    /// <summary>False for a read while this node sequences no commands, but can still read its visible state.</summary>
    public bool CanSubmit => _isWrite || _connection.Server is { Status.IsWritableLeader: true, IsStopping: false };

    /// <summary>
    /// Whether a blocking command has completed only because it wrote something, has found nothing to return, and has
    /// not been unblocked. Set by <see cref="GetReplyAsync"/>.
    /// </summary>
    public bool MustBlockAgain { get; private set; }

    /// <summary>Whether the command has completed with a log entry, so that it may have taken effect.</summary>
    public bool IsLogged => _pending.Result is WriteResult.Logged;

    /// <summary>Whether the command is waiting for its keys. The answer can be out of date on another thread.</summary>
    public bool IsBlocked => _pending.State == CommandState.Blocked;

    ReceiptWriter IRelayedCommand.Receipts => _connection.Relay!.Receipts;

    public (long Term, Reply Reply)? Unconfirmed =>
        _pending.Result is WriteResult.NotLeader { UnchangedInTerm: { } term } ? (term, _reply) : null;

    private bool HasWrittenWithoutResult =>
        _pending is { BlockingKeys: not null, HasEmptyResult: true, Result: WriteResult.Success };

    /// <summary>Returns whether the command has completed with a committed log entry of a term.</summary>
    public bool HasCommittedIn(long term) => _pending.Result is WriteResult.Success success && success.Term == term;

    /// <summary>Submits the command to the replication loop.</summary>
    /// <returns>A task that completes when the client's next command may execute.</returns>
    public Task SubmitAsync() => _connection.Server.Executor.SubmitAsync(_pending);

    /// <summary>Executes the command and waits for its reply, for a caller that has no other in flight.</summary>
    public async Task<Reply> RunAsync()
    {
        if (_connection.IsReader)
        {
            return Reply.Error(_connection.Reads.ReadOnlyError!);
        }

        if (!CanSubmit)
        {
            return await _connection.Reads.ReadAsync(_handler, _request);
        }

        await SubmitAsync();
        var reply = await GetReplyAsync();
        await Task.Yield(); // The completing thread has other clients' replies to send.
        return reply;
    }

    /// <summary>Stops the command from blocking. Thread-safe.</summary>
    /// <param name="reply">The reply to send, unless the command has already been served.</param>
    /// <returns>False if the call has no effect, because the command has ended or has been stopped before.</returns>
    public bool Unblock(Reply reply)
    {
        if ((Completion.IsCompleted && !HasWrittenWithoutResult) || !TrySetUnblockReply(reply))
        {
            return false;
        }

        // The loop may take the caller's next write before the posted action.
        _pending.CancelBlocking();
        _connection.Server.Loop.Post(replica => replica.CancelBlocking(_pending));
        return true;
    }

    /// <summary>Executes the command again if it is blocked, as if its key had been written. Thread-safe.</summary>
    public void RetryIfBlocked() => _connection.Server.Loop.Post(replica => replica.Commands.Blocked.Retry(_pending));

    public async ValueTask<Reply> GetReplyAsync()
    {
        var result = await _pending.Completion;
        if (_pending.Writer is TrackedWrite write)
        {
            await (IsLogged ? _connection.Server.Tracking.CatchUpAsync() : Task.CompletedTask);
            _connection.Invalidations.OnAnswered(write.Number);
        }

        MustBlockAgain = HasWrittenWithoutResult && TrySetUnblockReply(_reply);
        if (MustBlockAgain && _pending.Writer is not null)
        {
            _connection.Invalidations.ReleaseOwn();
        }

        _connection.Output.OnWriting(_replyCharge.Bytes);
        TryChargeReply(0);
        if (_isWrite)
        {
            RecordWrite(result);
        }

        if (_connection.Relay is { } relay)
        {
            ThrowIfLeadershipLost(relay, result);
        }

        if (!_isWrite)
        {
            _connection.Server.Statistics.RecordLookups(_lookups);
        }

        return CreateReply(result);
    }

    public void DiscardReply()
    {
        _reply = default;
        _pending.LargeReply = null;
        TryChargeReply(0);
    }

    bool IRelayedCommand.StartWaitingForProxy()
    {
        var relay = _connection.Relay!;
        var position = relay.Receipts.FindOmittedBefore(_relayedRequest.Start);
        if (position == 0 || !relay.Delivery.MustWaitFor(position))
        {
            return false;
        }

        var waiting = relay.Delivery.WaitAsync(position).GetAwaiter();
        waiting.UnsafeOnCompleted(() => _connection.Server.Loop.Post(replica =>
        {
            relay.Receipts.IsFenced |= !waiting.GetResult();
            replica.OnProxyReady(_pending);
        }));
        return true;
    }

    ByteString IRelayedCommand.CreateReceipt()
    {
        var receipts = _connection.Relay!.Receipts;

        // A blocking command can write, and still have to wait. It is then executed again after a failover.
        var blocksAgain = _pending is { HasEmptyResult: true, BlockingKeys: not null };
        return blocksAgain ? receipts.CreateReceipt(_relayedRequest.Start)
            : _hasLargeReply ? receipts.CreateReceipt(_relayedRequest.End, _pending.LargeReply)
            : receipts.CreateReceipt(_relayedRequest.End, _reply, _isResp3);
    }

    void IRelayedCommand.OnAnswered(WriteResult result)
    {
        var receipts = _connection.Relay!.Receipts;
        if (_connection.Aborts.IsHandedOver(_reply))
        {
            receipts.IsFenced = true; // The next leader executes it, and must do so before the session's later writes.
        }
        else if (!HasSecretArguments && CreateReply(result) is var reply
            && (!IsRepeatable || reply.Kind == ReplyKind.Error))
        {
            receipts.Add(_relayedRequest.End, reply, _isResp3);
        }
    }

    private Reply CreateReply(WriteResult result)
    {
        // A read must not run again here, where it would see the client's later writes.
        if (!_isWrite)
        {
            return result switch
            {
                WriteResult.Unchanged => _reply,
                WriteResult.Rejected { IsUnconfirmed: false } rejected => Reply.Error($"TRYAGAIN {rejected.Reason}"),
                WriteResult.Rejected => ClientReads.DescribeUnconfirmed(ReadOutcome.TimedOut),
                _ => ClientReads.DescribeUnconfirmed(ReadOutcome.NotLeader),
            };
        }

        return result switch
        {
            WriteResult.Success or WriteResult.Unchanged =>
                _pending.HasEmptyResult ? _unblockReply?.Value ?? _reply : _reply,
            WriteResult.Unknown unknown => Reply.Error(
                $"UNKNOWN {unknown.ReplicatedTo} of {unknown.WriteQuorum} followers have acknowledged the write, "
                + $"which may or may not take effect. {unknown.Reason}"),
            WriteResult.NotLeader { LeaderId: { } leaderId } => CreateReadOnlyError(leaderId),
            WriteResult.NotLeader =>
                Reply.Error("LOADING The cluster has no leader. Try again in a moment. Nothing was written."),
            WriteResult.Rejected { ExceedsSizeLimit: true } rejected => Reply.Error(
                $"OOM command not allowed when used memory > 'maxmemory'. {rejected.Reason} Nothing was written."),
            WriteResult.Rejected { IsOutOfSpace: true } rejected =>
                Reply.Error($"OOM command not allowed when out of disk space. {rejected.Reason} Nothing was written."),
            WriteResult.Rejected rejected => Reply.Error($"TRYAGAIN {rejected.Reason} Nothing was written."),

            // Only HTTP has idempotency keys and session tokens.
            WriteResult.IdempotencyConflict or WriteResult.SessionLost => throw new UnreachableException(),
        };
    }

    private void Execute(Transaction txn)
    {
        DiscardReply();
        _reply = _connection.RunHandler(_handler, txn, _request, _database);

        // The command has its place in the order of writes, so it cannot wait for memory.
        var bytes = _reply.EstimateMemoryBytes();
        _hasLargeReply =
            bytes > ReceiptWriter.MaxReplyBytes && txn.Budget.WriteCount > 0 && _pending.Relayed is not null;
        if (_hasLargeReply)
        {
            _pending.LargeReply = new EncodedReply(_reply, _isResp3);
            bytes += _pending.LargeReply.CopiedBytes;
        }

        var isCharged = TryChargeReply(bytes + CallerEffects.GetMemoryBytes(txn));
        if (!isCharged)
        {
            CallerEffects.DiscardMonitorLines(txn); // A monitor must not make a command fail.
        }

        if (!isCharged && !TryChargeReply(bytes))
        {
            txn.Rollback();
            _pending.LargeReply = null;
            _reply = Reply.Error(ClientMemory.DescribeShortage(_connection.Server.Memory, "The reply", bytes));
        }

        _lookups = txn.Lookups;
        _pending.HasEmptyResult = _reply.Kind is ReplyKind.Null or ReplyKind.NullArray;
        _pending.HasShortReply = _isWrite
            && _pending.Writer is null // Any number of invalidations can follow the reply.
            && _reply.Kind is ReplyKind.Status or ReplyKind.Integer or ReplyKind.Null;
    }

    private bool TrySetUnblockReply(Reply reply) =>
        Interlocked.CompareExchange(ref _unblockReply, new StrongBox<Reply>(reply), null) is null;

    private bool TryChargeReply(long bytes)
    {
        var previousBytes = _replyCharge.Bytes;
        var isCharged = _replyCharge.TrySet(bytes);
        if (_replyCharge.Bytes != previousBytes)
        {
            _connection.Replies.AddExecutedReplyBytes(_replyCharge.Bytes - previousBytes);
        }

        return isCharged;
    }

    // An unknown outcome is no error for a proxy's client: the next leader that can commit recovers the reply.
    private void ThrowIfLeadershipLost(RelayedSession relay, WriteResult result)
    {
        relay.HasUnansweredWrite |= IsLogged && !MustBlockAgain;
        if (IsLogged)
        {
            relay.LoggedPosition = _relayedRequest.End;
        }

        if (result.NeedsAnotherLeader
            || result is WriteResult.Unknown { IsCommitted: false }
            || (result is WriteResult.Unknown && !_connection.Server.Status.IsWritableLeader))
        {
            throw new LeadershipLostException();
        }

        if (result is WriteResult.Unchanged)
        {
            _connection.Aborts.ThrowIfHandedOver(_reply);
        }
    }

    private void RecordWrite(WriteResult result)
    {
        var server = _connection.Server;
        var success = result as WriteResult.Success;
        var duration = server.Time.GetElapsedTime(_pending.ArrivedAt);
        server.Metrics.RecordWrite(result.Outcome, duration, success?.Lag ?? default);
        _span?.SetWriteOutcome(result);
        _span?.Dispose();
        if (result is WriteResult.Logged { Index: var index } && index > _connection.LastWrite.Index)
        {
            _connection.LastWrite = (index, success?.ReplicatedTo ?? 0);
        }
    }

    private Reply CreateReadOnlyError(string leaderId)
    {
        var server = _connection.Server;
        var redirect = _isRedirected ? server.FormatRedirect(leaderId) : null;
        return Reply.Error(redirect ?? server.FormatReadOnlyError(leaderId));
    }
}
