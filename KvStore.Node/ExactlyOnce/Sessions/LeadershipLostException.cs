namespace KvStore.Node.ExactlyOnce;

/// <summary>
/// Closes a connection from a proxy, at the first command that this node cannot complete because it no longer leads.
/// The proxy then moves the client to the next leader.
/// </summary>
internal sealed class LeadershipLostException() : Exception("This node is no longer the leader.");
