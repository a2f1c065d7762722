using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>
/// A command whose reply depends only on its arguments and on a <see cref="Transaction"/>. Only such commands are
/// part of the transaction of <c>EXEC</c>, or can be called from a script.
/// </summary>
internal class DataCommand : ExecutableCommand
{
    /// <summary>Declares a command. See <see cref="Command"/> for the parameters.</summary>
    public DataCommand(
        string name, int arity, CommandFlags flags, AclCategories categories, KeySpec keys, DataHandler handler)
        : base(name, arity, flags, categories, keys) =>
        Handler = WithSaveAndErrorReplies(handler, Has(CommandFlags.DenyOom));

    /// <summary>Declares a container command. See <see cref="Command"/> for the parameters.</summary>
    public DataCommand(
        string name,
        int arity,
        CommandFlags flags,
        AclCategories categories,
        KeySpec keys,
        Subcommand<DataHandler>[] subcommands)
        : base(name, arity, flags, categories, keys, subcommands) =>
        Handler = WithSaveAndErrorReplies(
            (txn, request) => SelectHandler<DataHandler>(request)(txn, request), Has(CommandFlags.DenyOom));

    /// <summary>The declared handler, wrapped by <see cref="WithSaveAndErrorReplies"/>.</summary>
    public DataHandler Handler { get; }

    /// <summary>
    /// Wraps a handler with the two steps that complete every data command. After a success, the wrapper calls
    /// <see cref="Transaction.SaveCollections"/>, which writes the metadata of each collection that the handler
    /// modified; without it, those changes would be incomplete. After a failure, it turns the exception into an error
    /// reply, so that the other commands of a <c>MULTI</c> still take effect.
    /// </summary>
    /// <param name="addsData">The <see cref="DataGrowth.IsAddingData"/> with which the handler starts.</param>
    public static DataHandler WithSaveAndErrorReplies(DataHandler handler, bool addsData = false) => (txn, request) =>
    {
        try
        {
            txn.Growth.IsAddingData = addsData;
            var reply = handler(txn, request);
            txn.SaveCollections();
            return reply;
        }
        catch (CommandException e)
        {
            return e.Reply;
        }
        catch (WrongTypeException)
        {
            return Reply.Error(CommandException.WrongType);
        }
    };

    /// <summary>Returns whether a follower can execute a request, as long as no script in it tries to write.</summary>
    public virtual bool RunsOnFollower(Arguments request) => !IsWrite;

    /// <summary>Executes a request inside <c>EXEC</c> or a script, where commands never block.</summary>
    /// <exception cref="CommandException">The request is invalid.</exception>
    public virtual Reply ExecuteNested(Transaction txn, Arguments request) => Handler(txn, request);

    /// <summary>
    /// Submits a write to the replication loop. A read behind one of the client's in-flight writes is submitted too, so
    /// that it sees the write without stalling the pipeline. Any other read is served from the node's visible state.
    /// </summary>
    public override ValueTask ExecuteAsync(RedisConnection connection, Arguments request)
    {
        connection.TrackKeys(this, request);
        if (IsWrite || (Keys.HasFixedKeys && connection.Replies.HasSubmitted))
        {
            var copy = request.Copy();
            var key = Keys.First < copy.Count ? copy[Keys.First] : default;
            return connection.Replies.SubmitAsync(
                new SubmittedCommand(connection, Name, IsWrite, key, Handler, copy) { Bytes = EstimateBytes(copy) });
        }

        var isSingleKey = !CanAccessMultipleKeys || request.Count <= 2;
        if (!isSingleKey && connection.Replies.HasSubmitted)
        {
            // The keys have no fixed positions, as in XREAD. The read must still see the client's in-flight writes.
            return connection.ExecuteInOrderAsync(ReadAsync, request);
        }

        return connection.Reads.TryReadInline(Handler, request, isSingleKey)
            ? ValueTask.CompletedTask
            : connection.ExecuteInOrderAsync(ReadOnWorkerAsync, request);
    }

    /// <summary>Estimates the memory that a request and its reply occupy while the request is in flight.</summary>
    public long EstimateBytes(Arguments request) =>
        request.ByteCount + (IsWrite ? 0 : (request.Count - 1L) * ReplyQueue.EstimatedReadBytes);

    private Task<Reply> ReadAsync(RedisConnection connection, Arguments request) =>
        connection.Reads.ReadConsistentAsync(Handler, request);

    private Task<Reply> ReadOnWorkerAsync(RedisConnection connection, Arguments request) =>
        connection.Reads.ReadConsistentAsync(Handler, request, tryInline: false);
}
