namespace KvStore.Node.Replication;

/// <summary>What keeps a node from leading well, from the mildest to the worst (Rule 13).</summary>
internal enum Impairment
{
    None,
    Backlog,
    Full,
    Stalled,
    Damaged,
    Leaving,
    Stopping,
}

/// <summary>How well a node leads, or would lead (Rule 13).</summary>
/// <param name="SyncMs">How long its fsyncs take.</param>
/// <param name="QuorumSyncMs">
/// How long the fsyncs take on the fastest quorum of followers that it reaches; infinity if it reaches none.
/// </param>
/// <param name="ReachedCount">The number of other voters that it reaches.</param>
internal sealed record Fitness(
    string NodeId, Impairment Impairment, double SyncMs, double QuorumSyncMs, int ReachedCount)
{
    /// <summary>How long a write waits for disks if this node leads. They all sync in parallel.</summary>
    public double WriteMs => Math.Max(SyncMs, QuorumSyncMs);

    /// <summary>How many entries it lacks; 0 if it has all that the leader had at its previous check.</summary>
    public long MissingEntries { get; init; }

    public bool IsCaughtUp => MissingEntries == 0;

    /// <summary>Whether it reaches a quorum even if the full voters are among those it reaches (Rule 19).</summary>
    public bool HasQuorumWithSpace { get; init; } = true;

    /// <summary>Whether it is the preferred leader, and reaches a majority.</summary>
    public bool IsPreferred { get; init; }

    /// <inheritdoc cref="RaftStatus.CountFailures"/>
    public int FailureCount { get; init; }
}
