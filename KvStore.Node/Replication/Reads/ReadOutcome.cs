namespace KvStore.Node.Replication;

/// <summary>The result of waiting for a session read or a linearizable read (Rule 14).</summary>
internal enum ReadOutcome
{
    /// <summary>The requested consistency is guaranteed, so the value can be returned.</summary>
    Ready,

    /// <summary>The session's position was lost in a failover: the log has another term at that index.</summary>
    SessionLost,

    /// <summary>The wait timed out, or the node is stopping.</summary>
    TimedOut,

    /// <summary>The read needs the leader, and this node is not the leader or has stepped down.</summary>
    NotLeader,
}
