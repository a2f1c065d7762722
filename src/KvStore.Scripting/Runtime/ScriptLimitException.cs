using KvStore.Storage;

namespace KvStore.Scripting;

/// <summary>A script exceeded a limit, or wrote on a follower.</summary>
/// <param name="message">The error reply for the client.</param>
public sealed class ScriptLimitException(string message) : ExecutionAbortedException(message);
