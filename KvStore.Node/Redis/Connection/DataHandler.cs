using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>
/// Handles a command within a transaction. Execution is optimistic: a handler may run on any thread and more than once,
/// so it must have no side effects outside the transaction.
/// </summary>
internal delegate Reply DataHandler(Transaction txn, Arguments request);
