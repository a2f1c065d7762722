namespace KvStore.Raft;

/// <summary>
/// The sizes of the election quorum and the commit quorum. Every election quorum overlaps every set of nodes that has
/// committed an entry, which guarantees Leader Completeness.
/// </summary>
/// <param name="Election">E: the votes needed to become leader, including the candidate's own.</param>
/// <param name="Commit">S: the followers that must persist an entry, in addition to the leader, to commit it.</param>
public readonly record struct Quorums(int Election, int Commit)
{
    /// <summary>Computes the quorums. In a cluster of even size, half of the nodes are enough to commit.</summary>
    public static Quorums ForClusterSize(int nodeCount)
    {
        var majority = (nodeCount / 2) + 1;
        return new Quorums(Election: majority, Commit: nodeCount - majority);
    }

    /// <summary>
    /// Returns the default W: the followers that make a majority with the leader. A higher W would fail writes in a
    /// cluster that can still elect a leader. It is never below S, but in a joint configuration that many followers
    /// need not commit in both halves. So a write with the default W always waits for its commit too.
    /// </summary>
    public static int GetDefaultWriteQuorum(int nodeCount) => nodeCount / 2;
}
