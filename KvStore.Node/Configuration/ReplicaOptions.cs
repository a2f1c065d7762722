namespace KvStore.Node.Configuration;

/// <summary>The settings of a replica, which the node and the simulation have in common.</summary>
internal record ReplicaOptions : RaftOptions
{
    /// <summary><c>WRITE_TIMEOUT_MS</c>: how long a write waits for its quorum, and a read for consistency.</summary>
    public TimeSpan WriteTimeout { get; init; } = TimeSpan.FromSeconds(5);

    /// <summary>The most entries that are applied to the state machine at once. More would stall the loop.</summary>
    public int MaxApplyEntries { get; init; } = 2_000;
}
