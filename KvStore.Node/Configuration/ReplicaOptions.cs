namespace KvStore.Node.Configuration;

/// <summary>The settings of a replica, which the node and the simulation have in common.</summary>
internal record ReplicaOptions : RaftOptions
{
    /// <summary>
    /// <c>WRITE_TIMEOUT_MS</c>: how long a write waits for its quorum. It also limits how long a linearizable read or a
    /// read with a session token waits.
    /// </summary>
    public TimeSpan WriteTimeout { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary>The maximum number of entries applied at once. Larger batches stall the replication loop.</summary>
    public int MaxApplyEntries { get; init; } = 2_000;
}
