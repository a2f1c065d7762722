namespace KvStore.Scripting;

/// <summary>
/// A script exceeded its time, memory or write limit, or wrote on a follower. The caller discards all of its writes.
/// </summary>
/// <remarks>
/// Lua-CSharp does not turn an <see cref="OperationCanceledException"/> into a Lua error, so <c>pcall</c> cannot catch
/// this exception.
/// </remarks>
/// <param name="message">The error reply for the client.</param>
public sealed class ScriptLimitException(string message) : OperationCanceledException(message);
