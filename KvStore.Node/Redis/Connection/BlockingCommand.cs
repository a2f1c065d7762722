using KvStore.Node.Redis.Acl;
using KvStore.Node.Redis.Metadata;
using KvStore.Resp;
using KvStore.Storage.Transactions;

namespace KvStore.Node.Redis.Connection;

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
            ? connection.ExecuteInOrderAsync(
                (connection, request) => BlockAsync(connection, request.Copy(), wait), request)
            : base.ExecuteAsync(connection, request);

    public override Reply ExecuteNested(Transaction txn, Arguments request)
    {
        try
        {
            parseWait(request); // The timeout is unused, but must still be valid.
            return Handler(txn, request);
        }
        catch (CommandException e)
        {
            return e.Reply;
        }
    }

    private async Task<Reply> BlockAsync(RedisConnection connection, Arguments request, KeyWait wait)
    {
        if (connection.Tracking?.InvalidateBeforeBlocking() == true)
        {
            connection.WriteInvalidations();
        }

        var authorizingHandler = WithFlushAndErrorReplies(AuthorizeAndRun);
        var submitted = new SubmittedCommand(
            connection, Name, isWrite: true, wait.Keys.First(), authorizingHandler, request, wait);
        connection.BlockedCommand = submitted;
        await submitted.SubmitAsync();

        using var timeout = CancellationTokenSource.CreateLinkedTokenSource(connection.Disconnected);
        timeout.CancelAfter(wait.Timeout);
        await using (timeout.Token.Register(() => submitted.Unblock(Reply.NullArray)))
        {
            var reply = await submitted.GetReplyAsync();
            await Task.Yield(); // The completing thread has other clients' replies to send.
            connection.BlockedCommand = null;

            // The commands that a disconnected client pipelined behind this one are dropped.
            return connection.Disconnected.IsCancellationRequested ? connection.CloseAfter(reply) : reply;
        }

        // The user's permissions can change while the client is blocked.
        Reply AuthorizeAndRun(Transaction txn, Arguments request)
        {
            connection.Session.Refresh();
            connection.Session.Authorize(this, request, AclContext.TopLevel);
            return (wait.Handler ?? Handler)(txn, request);
        }
    }
}
