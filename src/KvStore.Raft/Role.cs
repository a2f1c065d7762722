namespace KvStore.Raft;

/// <summary>A node's role in its current term.</summary>
public enum Role
{
    /// <summary>The node follows a leader, waits for one, or is in the pre-vote phase.</summary>
    Follower,

    /// <summary>The node is requesting votes.</summary>
    Candidate,

    /// <summary>The node has won the term's election.</summary>
    Leader,
}
