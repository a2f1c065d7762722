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
/// A Redis command on its way through the replication loop. Runs the request's handler there, and
/// translates the resulting <see cref="WriteResult"/> into a reply.
/// </summary>
internal sealed class SubmittedCommand : PendingCommand, IPendingReply, IRelayedCommand
{
    private readonly RedisConnection _connection;
    private readonly DataHandler _handler;
    private readonly Arguments _request;
    private readonly bool _isRedirected; // Whether a follower replies with REDIRECT in place of READONLY.
    private readonly int _database;
    private readonly bool _isResp3;
    private readonly bool _isNoTouch;
    private readonly (long Start, long End) _relayedRequest; // Its positions, if a proxy has sent it.
    private readonly Activity? _span;
    private Reply _reply; // From the most recent execution.
    private bool _hasLargeReply;
    private bool _lackedMemory;
    private long _answeredAt;
    private (int Hits, int Misses) _lookups;
    private MemoryCharge _replyCharge;
    private StrongBox<Reply>? _unblockReply; // Set once: by Unblock, or when it is too late for that.

    /// <summary>Prepares the command for <see cref="Submit"/>.</summary>
    /// <param name="key">The first key; empty if there is none.</param>
    /// <param name="request">A copy of the request that outlives the connection's receive buffer.</param>
    /// <param name="bytes">The memory that the request and its reply occupy while the command is in flight.</param>
    /// <param name="isExpensive">Whether the command starts on a dedicated thread even if its request is small.</param>
    /// <param name="runsInOrder">See <see cref="PendingCommand.RunsInOrder"/>.</param>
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
        (IEnumerable<ReadOnlyMemory<byte>> Keys, ValueKind? Type)? wait = null)
        : base(key, connection.Server.Time.GetTimestamp())
    {
        _connection = connection;
        _handler = handler;
        _request = request;
        _database = connection.Database;
        _isRedirected = connection is { FollowsRedirects: true, Server.Shards: null }
            && name is not ("acl" or "config");
        _isResp3 = connection.Replies.IsResp3;
        _isNoTouch = connection.IsNoTouch;
        _relayedRequest = connection.Relay?.CurrentRequest ?? default;
        _replyCharge = new MemoryCharge(connection.Account, MemoryUse.Commands);
        RequestMemoryBytes = request.MemoryBytes;
        _span = isWrite ? CommandSpan.Start(connection, name, key.Span) : null;
        KeyHash = StoredKey.Hash(connection.Server.Visible.Catalog.GetNamespace(_database), key.Span);
        IsReadOnly = !isWrite;
        IsExpensive = isExpensive || request.ByteCount > Limits.LargeBytes;
        RunsInOrder = runsInOrder;
        RequestBytes = bytes;
        Pipeline = connection.Replies.Pipeline;
        Relayed = connection.Relay is null ? null : this;
        Trace = _span?.Context ?? default;
        ClientClosed = connection.Disconnected;
        RequiresCommit = true; // A Redis reply cannot express that a write is not yet committed.
        AllowsLeaseRead = true;
        if (isWrite && connection.Tracking is { } tracking)
        {
            Writer = new TrackedWrite(tracking, connection.Invalidations.BeginWrite(), tracking.IsNoLoop);
        }

        if (wait is var (keys, type))
        {
            BlockingKeys = CopyKeys(_database, keys);
            BlockingType = type;
        }
    }

    Task IPendingReply.Completion => Completion;

    public long Bytes => RequestBytes;

    public override long ReplyBytes => _lackedMemory ? long.MaxValue : _replyCharge.Bytes;

    /// <summary>How many replies the connection has to write before this one; null if it does not pipeline.</summary>
    public long? QueuePosition { private get; set; }

    /// <summary>The request; empty if the handler has no use for it.</summary>
    public Arguments Request => _request;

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

    /// <summary>False for a read while this node sequences no commands, but can still read its visible state.</summary>
    public bool CanSubmit => !IsReadOnly || _connection.Server is { Status.IsWritableLeader: true, IsStopping: false };

    /// <summary>
    /// Whether a blocking command has completed only because it wrote something, has found nothing to return, and has
    /// not been unblocked. Set by <see cref="GetReplyAsync"/>.
    /// </summary>
    public bool MustBlockAgain { get; private set; }

    /// <summary>Whether the command has completed with a log entry, so that it may have taken effect.</summary>
    public bool IsLogged => Result is WriteResult.Logged;

    /// <summary>Whether the command is waiting for its keys. The answer can be out of date on another thread.</summary>
    public bool IsBlocked => State == CommandState.Blocked;

    /// <summary>Where the time has gone. Valid once the reply has been taken.</summary>
    public CommandTimes Times
    {
        get
        {
            var total = _connection.Server.Time.GetElapsedTime(ArrivedAt, _answeredAt);
            var answeredAt = _connection.Server.Clock.ToElapsed(_answeredAt);
            var replicating = ProposedAt > TimeSpan.Zero && ProposedAt < answeredAt ? answeredAt - ProposedAt : default;
            var waiting = total - TotalRunTime - replicating;
            return new(TotalRunTime, waiting > TimeSpan.Zero ? waiting : TimeSpan.Zero, replicating);
        }
    }

    ReceiptWriter IRelayedCommand.Receipts => _connection.Relay!.Receipts;

    public (long Term, Reply Reply)? Unconfirmed =>
        Result is WriteResult.NotLeader { UnchangedInTerm: { } term } ? (term, _reply) : null;

    private bool HasWrittenWithoutResult =>
        this is { BlockingKeys: not null, HasEmptyResult: true, Result: WriteResult.Success };

    /// <summary>Returns whether the command has completed with a committed log entry of a term.</summary>
    public bool HasCommittedIn(long term) => Result is WriteResult.Success success && success.Term == term;

    /// <summary>Submits the command to the replication loop.</summary>
    public void Submit() => _connection.Server.Queue.Submit(this);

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

        Submit();
        var reply = await GetReplyAsync();
        _connection.Calls.OnAwaited(Times);
        await Task.Yield(); // The completing thread has other clients' replies to send.
        return reply;
    }

    /// <summary>Stops the command from blocking. Thread-safe.</summary>
    /// <param name="reply">The reply to send, unless the command has already been served.</param>
    /// <returns>False if the call has no effect, because the command has ended or has been stopped before.</returns>
    public bool Unblock(Reply reply)
    {
        if ((IsPublished && !HasWrittenWithoutResult) || !TrySetUnblockReply(reply))
        {
            return false;
        }

        // The loop may take the caller's next write before the posted action.
        CancelBlocking();
        _connection.Server.Loop.Post(replica => replica.CancelBlocking(this));
        return true;
    }

    /// <summary>Executes the command again if it is blocked, as if its key had been written. Thread-safe.</summary>
    public void RetryIfBlocked() => _connection.Server.Loop.Post(replica => replica.Writes.Queue.Blocked.Retry(this));

    public ValueTask<Reply> GetReplyAsync() => IsPublished && Writer is null ? new(TakeReply()) : WaitForReplyAsync();

    public override void PublishResult()
    {
        _answeredAt = _connection.Server.Time.GetTimestamp();
        base.PublishResult();
    }

    // Nothing is charged to a connection that has ended, and nothing would take its replies.
    public override void OnSequenced()
    {
        if (_connection.IsDisposed)
        {
            DiscardReply();
        }
    }

    public override bool StartWaitingForClient()
    {
        if (QueuePosition is not { } position || !_connection.Output.MustHoldBack(position))
        {
            return false;
        }

        QueuePosition = null; // It waits only once.
        WaitForClient(position);
        return true;
    }

    private static List<DatabaseKey> CopyKeys(int database, IEnumerable<ReadOnlyMemory<byte>> keys) =>
        [.. keys.Select(key => new DatabaseKey(database, key.ToArray()))];

    private void WaitForClient(long position) => _connection.Output.WaitForRoomAsync(position).GetAwaiter()
        .UnsafeOnCompleted(() => _connection.Server.Loop.Post(replica => replica.EndWait(this)));

    private async ValueTask<Reply> WaitForReplyAsync()
    {
        await Completion;
        if (Writer is TrackedWrite write)
        {
            await (IsLogged ? _connection.Server.Tracking.CatchUpAsync() : Task.CompletedTask);
            _connection.Invalidations.OnAnswered(write.Number);
        }

        return TakeReply();
    }

    private Reply TakeReply()
    {
        var result = Result!;
        MustBlockAgain = HasWrittenWithoutResult && TrySetUnblockReply(_reply);
        if (MustBlockAgain && Writer is not null)
        {
            _connection.Invalidations.ReleaseOwn();
        }

        _connection.Output.OnWriting(_replyCharge.Bytes);
        TryChargeReply(0);
        if (!IsReadOnly)
        {
            RecordWrite(result);
        }

        if (_connection.Relay is { } relay)
        {
            ThrowIfLeadershipLost(relay, result);
        }

        if (IsReadOnly)
        {
            _connection.Server.Statistics.RecordLookups(_lookups);
        }

        return CreateReply(result);
    }

    public override void DiscardReply()
    {
        _reply = default;
        LargeReply = null;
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

        WaitForProxy(relay, position);
        return true;
    }

    private void WaitForProxy(RelayedSession relay, long position)
    {
        var waiting = relay.Delivery.WaitAsync(position).GetAwaiter();
        waiting.UnsafeOnCompleted(() => _connection.Server.Loop.Post(replica =>
        {
            relay.Receipts.IsFenced |= !waiting.GetResult();
            replica.EndWait(this);
        }));
    }

    ByteString IRelayedCommand.CreateReceipt()
    {
        var receipts = _connection.Relay!.Receipts;

        // A blocking command can write, and still have to wait. It is then executed again after a failover.
        var blocksAgain = this is { HasEmptyResult: true, BlockingKeys: not null };
        return blocksAgain ? receipts.CreateReceipt(_relayedRequest.Start)
            : _hasLargeReply ? receipts.CreateReceipt(_relayedRequest.End, LargeReply)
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
        if (IsReadOnly)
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
                HasEmptyResult ? _unblockReply?.Value ?? _reply : _reply,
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

    protected override void Run(Transaction txn)
    {
        DiscardReply();
        _reply = _connection.Aborts.Refusal ?? _connection.RunHandler(_handler, txn, _request, _database, _isNoTouch);

        // The command has its place in the order of writes, so it cannot wait for memory.
        var bytes = _reply.EstimateMemoryBytes();
        _hasLargeReply =
            bytes > ReceiptWriter.MaxReplyBytes && txn.Budget.WriteCount > 0 && Relayed is not null;
        if (_hasLargeReply)
        {
            LargeReply = new EncodedReply(_reply, _isResp3);
            bytes += LargeReply.CopiedBytes;
        }

        var isCharged = TryChargeReply(bytes + CallerEffects.GetMemoryBytes(txn));
        if (!isCharged)
        {
            CallerEffects.DiscardMonitorLines(txn); // A monitor must not make a command fail.
        }

        _lackedMemory = !isCharged && !TryChargeReply(bytes);
        if (_lackedMemory)
        {
            txn.Rollback();
            LargeReply = null;
            _reply = Reply.Error(ClientMemory.DescribeShortage(_connection.Server.Memory, "The reply", bytes));
        }

        _lookups = txn.Lookups;
        HasEmptyResult = _reply.Kind is ReplyKind.Null or ReplyKind.NullArray;
        HasShortReply = !IsReadOnly
            && Writer is null // Any number of invalidations can follow the reply.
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
        var duration = server.Time.GetElapsedTime(ArrivedAt, _answeredAt);
        server.Metrics.RecordWrite(result.Outcome, duration, success?.Lag ?? default);
        if (_span is not null)
        {
            CommandSpan.SetReply(_span, CreateReply(result));
            _span.SetWriteOutcome(result);
            _span.Dispose();
        }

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
