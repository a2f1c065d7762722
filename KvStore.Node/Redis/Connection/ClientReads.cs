using KvStore.Commands;
using KvStore.Node.ExactlyOnce;
using KvStore.Node.Execution;
using KvStore.Node.Replication;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Redis;

/// <summary>
/// Serves one client's reads. They are linearizable on the leader and under a read index, and otherwise local.
/// </summary>
internal sealed class ClientReads(RedisConnection connection)
{
    private const string ReaderError =
        "READONLY You can't write against a read only replica. Send writes to the primary endpoint.";

    private readonly RedisServer _server = connection.Server;

    /// <inheritdoc cref="IRedisCaller.ReadOnlyError"/>
    public string? ReadOnlyError
    {
        get => connection.IsReader ? ReaderError : field;
        private set;
    }

    /// <summary>The error for a script that declares writes while it runs on a follower; null to run it.</summary>
    public string? ScriptRedirect { get; private set; }

    /// <summary>Returns the <c>REDIRECT</c> for a write, if this is a follower and the client asked for it.</summary>
    public string? FindRedirect() => connection is { FollowsRedirects: true, Server.Shards: null }
        && connection.FindRemoteLeader() is { } leaderId
            ? _server.FormatRedirect(leaderId)
            : null;

    /// <summary>Serves a read, on the current thread if it can, and adds its reply to the reply queue.</summary>
    /// <returns>A task that completes when the client's next command may start.</returns>
    public ValueTask ExecuteAsync(DataHandler handler, Arguments request)
    {
        // After one disk read, a pipeline continues on the thread pool. A permit lets its later reads use the disk
        // right there, without a thread switch and a separate packet for each.
        using var diskPermit = _server.Threads.TryAcquireDiskReadPermit();
        var mode = diskPermit.IsAcquired ? ExecutionMode.ThreadPool : ExecutionMode.Inline;
        var index = connection.ReadIndex.Current;
        var txn = (index is null ? _server.InlineReads : _server.ReadIndexReads).Value!;
        var values = txn.Values ??= new ValueBuffer();
        values.Reset();
        var read = new InlineRead(connection, handler, request);
        if (_server.Reads.TryRead(ref read, txn, mode, out var ticket, index) is { } nextMode)
        {
            return ContinueAsync(handler, request, nextMode);
        }

        if (HandlerLimits.GetReadBytes(txn) > Limits.LargeBytes && _server.Memory.IsScarce)
        {
            return ContinueAsync(handler, request, ExecutionMode.ThreadPool); // There it can wait for memory.
        }

        txn.SideEffects?.Apply();
        connection.Calls.RecordLookups(txn.Lookups);
        if (NeedsConfirmation(txn, read.Reply)
            && Confirm(ticket, ticket.GetDependency(txn), request) is { } confirmation)
        {
            var detached = Detach(read.Reply);

            // If a later write of this term is committed, no other leader had been elected when the read ran.
            connection.Relay?.Record(detached, connection.Calls.Current, connection.Replies.IsResp3);
            connection.Calls.OnReply(detached);
            connection.Replies.Add(new UnconfirmedRead(this, detached, confirmation, ticket.LeaderTerm));
        }
        else
        {
            var isWrittenAtOnce = !connection.Replies.HasPending && read.Reply.Publications is null;
            connection.Replies.Add(isWrittenAtOnce ? read.Reply : Detach(read.Reply));
        }

        return ValueTask.CompletedTask;

        Reply Detach(in Reply reply) => reply.DetachFrom(request.Raw.Span).DetachFrom(values.Used);
    }

    /// <summary>Serves a read on whichever thread it needs. No later command of the client may be in flight.</summary>
    /// <param name="mode">The mode of the first run.</param>
    /// <param name="allowsStale">Whether the read is local even on the leader, and so works without a quorum.</param>
    /// <param name="defer">Takes the confirmation, if the reply needs one, so that the call does not wait.</param>
    public async Task<Reply> ReadAsync(
        DataHandler handler,
        Arguments request,
        ExecutionMode mode = ExecutionMode.Inline,
        bool allowsStale = false,
        Action<Task<ReadOutcome>?>? defer = null)
    {
        var account = connection.Account;
        var charge = new MemoryCharge(account, MemoryUse.Commands);
        try
        {
            var run = await RunAsync(handler, request, mode, allowsStale);
            var bytes = run.Reply.EstimateMemoryBytes();
            if (bytes > Limits.LargeBytes)
            {
                // A reply that has to wait for room is dropped meanwhile, and then read again.
                var reserving = account.TryReserveAsync(MemoryUse.Commands, bytes, _server.Stopping);
                var sideEffects = run.SideEffects;
                if (!reserving.IsCompleted)
                {
                    run = null;
                }

                if (!await reserving)
                {
                    sideEffects?.Apply();
                    return Reply.Error(ClientMemory.DescribeShortage(_server.Memory, "The reply", bytes));
                }

                charge.OnReserved(bytes);
                run ??= await RunAsync(handler, request, mode, allowsStale);
                bytes = run.Reply.EstimateMemoryBytes();
            }

            run.SideEffects?.Apply();
            connection.Aborts.ThrowIfHandedOver(run.Reply);
            charge.Set(bytes);
            _server.Statistics.RecordLookups(run.Lookups);
            var confirmation =
                allowsStale || run.Position is not { } position ? null : Confirm(run.Ticket, position, request);
            defer?.Invoke(confirmation);
            return confirmation is null || defer is not null
                ? run.Reply
                : await new UnconfirmedRead(this, run.Reply, confirmation).GetReplyAsync();
        }
        finally
        {
            connection.Output.OnWriting(charge.Bytes);
            charge.Set(0);
        }
    }

    /// <summary>
    /// Runs a handler with scripts as a read of this follower's state. It fails if a script calls a write command.
    /// No other command of the client may be in flight.
    /// </summary>
    public async Task<Reply> RunOnFollowerAsync(DataHandler handler, Arguments request, string leaderId)
    {
        ReadOnlyError = _server.FormatReadOnlyError(leaderId);
        ScriptRedirect = FindRedirect();
        try
        {
            return await ReadAsync(handler, request);
        }
        finally
        {
            ReadOnlyError = null;
            ScriptRedirect = null;
        }
    }

    /// <summary>Returns the error for a read that could not be confirmed.</summary>
    public static Reply DescribeUnconfirmed(ReadOutcome outcome) => Reply.Error(outcome == ReadOutcome.NotLeader
        ? "TRYAGAIN This node is no longer the leader, and cannot confirm the read. Send it to the new leader."
        : "TRYAGAIN Too few followers can confirm the read: they are down or lack their data, or another node has "
            + "been elected. Try again, or read a possibly stale value from a follower.");

    /// <summary>Answers a read that could not be confirmed.</summary>
    /// <exception cref="LeadershipLostException">The client's proxy can repeat the read on the next leader.</exception>
    public Reply RefuseRead(ReadOutcome outcome)
    {
        if (connection.IsReader || (_server.Options.HasLinearizableFollowerReads && connection.Relay is null))
        {
            return Reply.Error(RefuseWithoutIndex());
        }

        var isInDoubt = outcome == ReadOutcome.NotLeader || _server.Status.IsLeadershipInDoubt;
        return connection.RequiresLeader && isInDoubt
            ? throw new LeadershipLostException()
            : DescribeUnconfirmed(outcome);
    }

    /// <summary>Returns the error for a read that has got no read index.</summary>
    /// <exception cref="LeadershipLostException">The client's proxy can repeat the read on another node.</exception>
    public string RefuseWithoutIndex() => connection.IsReader
        ? throw new LeadershipLostException()
        : "TRYAGAIN No leader with a quorum confirms that this node is up to date. Try again, or use another node.";

    private async Task<Run> RunAsync(DataHandler handler, Arguments request, ExecutionMode mode, bool allowsStale)
    {
        Reply reply = default;
        var (outcome, ticket, txn) = await _server.Reads.ReadAsync(
            txn => reply = connection.RunHandler(handler, txn, request, connection.Database),
            allowsStale ? ReadConsistency.Local : ReadConsistency.Lease,
            mode: mode,
            index: allowsStale ? null : connection.ReadIndex.Current);
        if (txn is null)
        {
            return new Run(RefuseRead(outcome), ticket, Position: null, Lookups: default, SideEffects: null);
        }

        LogPosition? position = NeedsConfirmation(txn, reply) ? ticket.GetDependency(txn) : null;
        return new Run(reply, ticket, position, txn.Lookups, txn.SideEffects);
    }

    // A leader that wakes from a pause must not publish what the proxy has given up, after what came later.
    private bool NeedsConfirmation(Transaction txn, in Reply reply) =>
        txn.HasRead || (reply.Publications is not null && connection.RequiresLeader);

    private ValueTask ContinueAsync(DataHandler handler, Arguments request, ExecutionMode mode) =>
        connection.ReadIndex.Current is null || connection.Replies.HasSubmitted
            ? connection.ExecuteInOrderAsync((_, request) => ReadAsync(handler, request, mode), request)
            : ContinueUnderIndexAsync(handler, request, mode);

    // The pipeline goes on before the result is confirmed. Otherwise each of its reads would find a newer write, and
    // wait for the follower's lag again.
    private async ValueTask ContinueUnderIndexAsync(DataHandler handler, Arguments request, ExecutionMode mode)
    {
        await connection.Output.SendAsync();
        Task<ReadOutcome>? confirmation = null;
        var reply = await ReadAsync(handler, request, mode, defer: deferred => confirmation = deferred);
        reply = reply.DetachFrom(request.Raw.Span);
        if (confirmation is null)
        {
            connection.Replies.Add(reply);
        }
        else
        {
            connection.Calls.OnReply(reply);
            connection.Replies.Add(new UnconfirmedRead(this, reply, confirmation));
        }
    }

    // Returns null if the reply can be sent at once.
    private Task<ReadOutcome>? Confirm(in ReadTicket ticket, LogPosition position, Arguments request)
    {
        if (ticket.Index is { } index)
        {
            return connection.ReadIndex.Confirm(index, position, request);
        }

        var expectsLatest = connection.KnowsNodeIsLeader
            || connection.Relay is not null
            || _server.Options.HasLinearizableFollowerReads;
        if (!ticket.IsLeader && expectsLatest)
        {
            // The client would take a local read for a linearizable one. Reconnecting makes it look for the leader.
            connection.RequestClose();
            return Task.FromResult(ReadOutcome.NotLeader);
        }

        return ticket.IsConfirmed(position) ? null : ticket.ConfirmAsync(position);
    }

    /// <param name="Position">The state that the handler has read; null if there is nothing to confirm.</param>
    /// <param name="SideEffects">To be applied only if the handler does not run again.</param>
    private sealed record Run(
        Reply Reply,
        ReadTicket Ticket,
        LogPosition? Position,
        (int Hits, int Misses) Lookups,
        ISideEffects? SideEffects);

    private struct InlineRead(RedisConnection connection, DataHandler handler, Arguments request) : ICommandHandler
    {
        public Reply Reply { get; private set; }

        public void Execute(Transaction txn) =>
            Reply = connection.RunHandler(handler, txn, request, connection.Database);
    }
}
