using KvStore.Commands;
using KvStore.Node.ExactlyOnce;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Transport;

namespace KvStore.Node.Redis;

/// <summary>Blocks a client until its <see cref="BlockingCommand"/> is served, times out or is unblocked.</summary>
internal static class BlockingExecution
{
    /// <summary>Executes a request. While it blocks, the client's later commands wait too.</summary>
    /// <param name="request">A copy of the request that outlives the connection's receive buffer.</param>
    public static async ValueTask ExecuteAsync(
        BlockingCommand command, RedisConnection connection, Arguments request, KeyWait wait)
    {
        // The next leader must not resolve them again, or it would skip the entries that were added meanwhile.
        if (connection.Relay is { Receipts: not null } relay && wait.RelativeIds is { } ids)
        {
            await connection.Output.DrainAsync(drainAll: true);
            relay.RestoreStreamIds(ids);
            await connection.Reads.ReadAsync(DataCommand.WithSaveAndErrorReplies(wait.Handler!), request);
            relay.ReportStreamIds(ids, connection.Replies.DequeuedTotal);
        }

        await connection.ExecuteInOrderAsync(BlockUnlessKilledAsync, request);

        // Invalidations overtake a blocked command, so its reply cannot be cached. It is invalidated right away.
        if (!command.IsWrite
            && connection.Tracking is { } tracking
            && (tracking.TracksReads || tracking.Prefixes is not null))
        {
            foreach (var key in wait.Keys)
            {
                tracking.Invalidate(ByteString.CopyFrom(key.Span));
            }
        }

        // A killed client would take a nil for a timeout. One that has been served still gets its element.
        async Task<Reply> BlockUnlessKilledAsync(RedisConnection connection, Arguments request)
        {
            var reply = await BlockAsync(command, connection, request, wait);
            return connection.IsKilled && reply.Kind == ReplyKind.NullArray ? Reply.None : reply;
        }
    }

    private static async Task<Reply> BlockAsync(
        BlockingCommand command, RedisConnection connection, Arguments request, KeyWait wait)
    {
        connection.Calls.RecordBlockingCall(request);
        var handler = DataCommand.WithSaveAndErrorReplies(AuthorizeAndRun);
        using var timeout = new LinkedTimeout(connection.Server.Time, connection.Disconnected);
        timeout.CancelAfter(wait.Timeout);
        if (!command.IsWrite && connection.ReadIndex.Current is not null)
        {
            return await ReadUntilServedAsync(connection, handler, request, wait, timeout.Token);
        }

        var key = wait.Keys.First();
        SubmittedCommand submitted;
        Reply reply;

        // XREADGROUP logs a new consumer before it blocks.
        do
        {
            submitted = new SubmittedCommand(
                connection, command.Name, isWrite: true, key, handler, request, wait: (wait.Keys, wait.Type));
            connection.BlockedCommand = submitted;
            submitted.Submit();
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
            IRedisCaller.Require(txn).Authorize(command, request, AclContext.TopLevel, txn);
            return (wait.Handler ?? command.Handler)(txn, request);
        }
    }

    // A follower has no queue of commands, so the client reads again whenever one of its keys may have changed.
    private static async Task<Reply> ReadUntilServedAsync(
        RedisConnection connection, DataHandler handler, Arguments request, KeyWait wait, CancellationToken timeout)
    {
        DatabaseKey[] keys = [.. wait.Keys.Select(key => new DatabaseKey(connection.Database, key))];
        var unblocking = new TaskCompletionSource<Reply>(TaskCreationOptions.RunContinuationsAsynchronously);
        await using var timing = timeout.Register(() => unblocking.TrySetResult(Reply.NullArray));
        try
        {
            do
            {
                if (await ReadOrWaitAsync() is { Kind: not ReplyKind.NullArray } reply)
                {
                    return reply;
                }
            }
            while (!unblocking.Task.IsCompleted && !connection.IsCloseRequested);
        }
        finally
        {
            connection.BlockedRead = null;
            unblocking.TrySetResult(Reply.NullArray);
        }

        if (connection.Disconnected.IsCancellationRequested)
        {
            return connection.CloseAfter(Reply.NullArray);
        }

        if (connection is { IsReader: true, IsCloseRequested: true, IsKilled: false })
        {
            throw new LeadershipLostException();
        }

        if (!timeout.IsCancellationRequested)
        {
            return await unblocking.Task;
        }

        // An entry that was acknowledged in time may not be visible here yet, and the client's next $ would skip it.
        return await connection.ReadIndex.AcquireAsync() is { } error
            ? Reply.Error(error)
            : await connection.Reads.ReadAsync(handler, request);

        async Task<Reply> ReadOrWaitAsync()
        {
            var woken = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            connection.BlockedRead = woken;
            connection.Server.BlockedReads.Add(keys, woken);
            try
            {
                var reply = await connection.Reads.ReadAsync(handler, request);
                if (reply.Kind == ReplyKind.NullArray && !connection.IsCloseRequested)
                {
                    connection.WaitUnblocking = unblocking;
                    await Task.WhenAny(woken.Task, unblocking.Task);
                }

                return reply;
            }
            finally
            {
                connection.Server.BlockedReads.Remove(keys, woken);
            }
        }
    }
}
