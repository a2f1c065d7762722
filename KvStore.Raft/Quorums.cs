namespace KvStore.Raft;

/// <summary>
/// How many nodes elect, and how many followers commit together with the leader. The two sets always share a node, so
/// whoever is elected has met every committed entry (COMMITTED STAYS).
/// </summary>
/// <param name="Election">E: votes that elect, the candidate's own among them.</param>
/// <param name="Commit">S: followers that must have an entry on disk beside the leader.</param>
public readonly record struct Quorums(int Election, int Commit)
{
    /// <summary>The quorums of a cluster. With an even number of nodes, half of them is enough to commit.</summary>
    public static Quorums ForClusterSize(int nodeCount)
    {
        var election = (nodeCount / 2) + 1;
        return new Quorums(
            BugInjection.IsActive(InjectedBug.ElectionByHalf) ? nodeCount / 2 : election, nodeCount - election);
    }
}
