using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>
/// A data command that blocks the client while its handler returns a null reply. The leader re-executes the handler
/// when one of the awaited keys changes. Inside <c>MULTI</c> and scripts the command never blocks.
/// </summary>
/// <param name="parseWait">Returns what a request waits for, or null if the request does not block.</param>
public sealed class BlockingCommand(
    string name,
    int arity,
    CommandFlags flags,
    AclCategories categories,
    KeySpec keys,
    DataHandler handler,
    Func<Arguments, KeyWait?> parseWait)
    : DataCommand(name, arity, flags | CommandFlags.Blocking, categories, keys, handler)
{
    /// <summary>Returns what a request waits for, or null if the request does not block.</summary>
    /// <exception cref="CommandException">The request is invalid.</exception>
    public KeyWait? ParseWait(Arguments request) => parseWait(request);

    /// <inheritdoc/>
    public override Reply ExecuteNested(Transaction txn, Arguments request)
    {
        parseWait(request); // The timeout is unused, but must still be valid.
        return Handler(txn, request);
    }
}
