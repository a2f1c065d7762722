using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Scripting;

/// <summary>Executes one <c>redis.call</c> or <c>redis.pcall</c> in the script's transaction.</summary>
/// <param name="isReadOnly">Whether write commands must be rejected.</param>
public delegate Reply ScriptCommandExecutor(Transaction txn, Arguments request, bool isReadOnly);
