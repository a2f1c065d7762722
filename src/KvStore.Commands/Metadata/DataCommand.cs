using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>
/// A command whose reply depends only on its arguments and on a <see cref="Transaction"/>. Only such commands are
/// part of the transaction of <c>EXEC</c>, or can be called from a script.
/// </summary>
public class DataCommand : Command
{
    private const int ArgumentsPerStep = 8;
    private const int ArgumentBytesPerStep = 4 << 10;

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

    /// <inheritdoc/>
    public override bool TakesOnlyData => true;

    /// <summary>
    /// Wraps a handler with the steps that complete every data command. After a success, the wrapper writes the
    /// metadata of each collection that the handler modified. After a failure, it turns the exception into an error
    /// reply, so that the other commands of a <c>MULTI</c> still take effect. A handler that fails after it has begun
    /// to write aborts the whole transaction instead, because half of a command must never be logged.
    /// </summary>
    /// <param name="addsData">The <see cref="DataGrowth.IsAddingData"/> with which the handler starts.</param>
    public static DataHandler WithSaveAndErrorReplies(DataHandler handler, bool addsData = false) => (txn, request) =>
    {
        var writeCount = txn.Budget.CommandWriteCount;
        try
        {
            // This pays for the loops in which a handler parses, hashes or copies its arguments.
            if ((request.Count / ArgumentsPerStep) + (request.ByteCount / ArgumentBytesPerStep) is > 0 and var steps)
            {
                txn.Budget.Steps += steps;
            }

            txn.BeginCommand(addsData);
            var reply = handler(txn, request);
            txn.SaveCollections();
            return reply;
        }
        catch (Exception e) when (e is CommandException or WrongTypeException)
        {
            var error = e is CommandException failed ? failed.Reply : Reply.Error(CommandException.WrongType);

            // Beyond a limit, keys read as missing. The caller then replaces the reply, and discards the writes.
            if ((txn.Budget.CommandWriteCount == writeCount && !txn.HasUnsavedCollections) || txn.Budget.IsTooLarge)
            {
                return error;
            }

            // A concurrent write may have changed a key between the handler's check of it and its use.
            txn.ThrowIfInconsistent();
            throw new ExecutionAbortedException(e is CommandException ? e.Message : CommandException.WrongType);
        }
    };

    /// <summary>Returns whether a follower can execute a request, as long as no script in it tries to write.</summary>
    public virtual bool RunsOnFollower(Arguments request) => !IsWrite;

    /// <summary>Executes a request inside <c>EXEC</c> or a script, where commands never block.</summary>
    /// <exception cref="CommandException">The request is invalid.</exception>
    public virtual Reply ExecuteNested(Transaction txn, Arguments request) => Handler(txn, request);

    /// <summary>Returns the first key of a request; empty if it has none.</summary>
    public virtual ReadOnlyMemory<byte> GetFirstKey(Arguments request) =>
        Keys.HasFixedKeys && Keys.First < request.Count ? request[Keys.First] : Keys.GetKeys(request).FirstOrDefault();
}
