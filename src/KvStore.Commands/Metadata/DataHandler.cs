using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>
/// Handles a command within a transaction. Execution is optimistic: a handler may run on any thread and more than once,
/// so it must have no side effects outside the transaction.
/// </summary>
public delegate Reply DataHandler(Transaction txn, Arguments request);
