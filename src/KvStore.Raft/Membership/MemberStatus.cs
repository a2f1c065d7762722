namespace KvStore.Raft;

/// <summary>Whether a node is part of its cluster, as far as it knows (Rule 22).</summary>
public enum MemberStatus
{
    /// <summary>The node is a voter, a read replica, or one of the nodes that are to bootstrap the cluster.</summary>
    Active,

    /// <summary>The node waits to be added, or has been added and has not caught up yet.</summary>
    Joining,

    /// <summary>A peer has shown that the node has been removed.</summary>
    Removed,
}
