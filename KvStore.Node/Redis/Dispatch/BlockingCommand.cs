using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>
/// A data command that blocks the client while its handler returns a null reply. The leader re-executes the handler
/// when one of the awaited keys changes. Inside <c>MULTI</c> and scripts the command never blocks.
/// </summary>
/// <param name="parseWait">Returns what a request waits for, or null if the request does not block.</param>
internal sealed class BlockingCommand(
    string name,
    int arity,
    CommandFlags flags,
    AclCategories categories,
    KeySpec keys,
    DataHandler handler,
    Func<Arguments, KeyWait?> parseWait)
    : DataCommand(name, arity, flags | CommandFlags.Blocking, categories, keys, handler)
{
    /// <summary>Executes a request. While it blocks, the client's later commands wait too.</summary>
    public override ValueTask ExecuteAsync(RedisConnection connection, Arguments request) =>
        parseWait(request) is { } wait
            ? ExecuteBlockingAsync(connection, request.Copy(), wait)
            : base.ExecuteAsync(connection, request);

    public override Reply ExecuteNested(Transaction txn, Arguments request)
    {
        parseWait(request); // The timeout is unused, but must still be valid.
        return Handler(txn, request);
    }

    private async ValueTask ExecuteBlockingAsync(RedisConnection connection, Arguments request, KeyWait wait)
    {
        // The next leader must not resolve them again, or it would skip the entries that were added meanwhile.
        if (connection.Relay is { Receipts: not null } relay && wait.RelativeIds is { } ids)
        {
            await connection.Output.DrainAsync(drainAll: true);
            relay.RestoreStreamIds(ids);
            await connection.Reads.ReadAsync(WithSaveAndErrorReplies(wait.Handler!), request);
            relay.ReportStreamIds(ids, connection.Replies.DequeuedTotal);
        }

        await connection.ExecuteInOrderAsync((connection, request) => BlockAsync(connection, request, wait), request);

        // Invalidations overtake a blocked command, so its reply cannot be cached. It is invalidated right away.
        if (!IsWrite && connection.Tracking is { } tracking && (tracking.TracksReads || tracking.Prefixes is not null))
        {
            foreach (var key in wait.Keys)
            {
                tracking.Invalidate(ByteString.CopyFrom(key.Span));
            }
        }
    }

    private async Task<Reply> BlockAsync(RedisConnection connection, Arguments request, KeyWait wait)
    {
        connection.Calls.RecordBlockingCall(request);
        var handler = WithSaveAndErrorReplies(AuthorizeAndRun);
        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(connection.Disconnected);
        timeout.CancelAfter(wait.Timeout);
        SubmittedCommand submitted;
        Reply reply;

        // XREADGROUP logs a new consumer before it blocks.
        do
        {
            submitted = new SubmittedCommand(
                connection, Name, isWrite: true, wait.Keys.First(), handler, request, wait: (wait.Keys, wait.Type));
            connection.BlockedCommand = submitted;
            await submitted.SubmitAsync();
            if (connection.IsKilled)
            {
                submitted.Unblock(Reply.NullArray); // The kill may have come before there was a command to unblock.
            }

            using var retries = wait.RetryInterval is { } interval
                ? connection.Server.Time.CreateTimer(_ => submitted.RetryIfBlocked(), state: null, interval, interval)
                : null;
            await using (timeout.Token.Register(() => submitted.Unblock(Reply.NullArray)))
            {
                reply = await submitted.GetReplyAsync();
                await Task.Yield(); // The completing thread has other clients' replies to send.
            }
        }
        while (submitted.MustBlockAgain && !timeout.IsCancellationRequested && !connection.IsKilled);

        connection.BlockedCommand = null;

        // The commands that a disconnected client pipelined behind this one are dropped.
        return connection.Disconnected.IsCancellationRequested ? connection.CloseAfter(reply) : reply;

        // The user's permissions can change while the client is blocked.
        Reply AuthorizeAndRun(Transaction txn, Arguments request)
        {
            connection.Session.Refresh();
            IRedisCaller.Require(txn).Authorize(this, request, AclContext.TopLevel, txn);
            return (wait.Handler ?? Handler)(txn, request);
        }
    }
}
