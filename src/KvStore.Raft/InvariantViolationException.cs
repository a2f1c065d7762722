namespace KvStore.Raft;

/// <summary>A safety invariant is violated. The node must exit, because continuing could spread the damage.</summary>
public sealed class InvariantViolationException(string message) : Exception(message);
