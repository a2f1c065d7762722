using KvStore.Storage;

namespace KvStore.Node.Execution;

/// <summary>
/// The code of a command. It can run several times and on different threads, but never concurrently, and must have no
/// effect outside its transaction (see <see cref="Transaction.SideEffects"/>).
/// </summary>
internal interface ICommandHandler
{
    void Execute(Transaction txn);
}
