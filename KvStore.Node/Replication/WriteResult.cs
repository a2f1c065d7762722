namespace KvStore.Node.Replication;

/// <summary>What became of a write (HONEST).</summary>
internal abstract record WriteResult
{
    /// <summary>As telemetry names it.</summary>
    public string Outcome => this switch
    {
        Success => "success",
        Unknown => "unknown",
        Unchanged => "unchanged",
        _ => "rejected",
    };

    /// <summary>It was put into the leader's log.</summary>
    internal abstract record Logged(long Version, long Term, int ReplicatedTo, int WriteQuorum) : WriteResult;

    /// <summary>W followers have acknowledged it. When committed, it survives every failover.</summary>
    /// <param name="IsDuplicate">Whether it was in the log already, under its idempotency key.</param>
    /// <param name="Lag">The simulated lag that it had to wait for.</param>
    internal sealed record Success(
        long Version, long Term, int ReplicatedTo, int WriteQuorum, bool IsCommitted, bool IsDuplicate, TimeSpan Lag)
        : Logged(Version, Term, ReplicatedTo, WriteQuorum);

    /// <summary>It may stay or vanish.</summary>
    internal sealed record Unknown(long Version, long Term, int ReplicatedTo, int WriteQuorum, string Reason)
        : Logged(Version, Term, ReplicatedTo, WriteQuorum);

    /// <summary>It never had an index: it is safe to send it again.</summary>
    internal sealed record Rejected(string Reason) : WriteResult;

    /// <summary>Another node leads; null while nobody does. It never had an index.</summary>
    internal sealed record NotLeader(string? LeaderId) : WriteResult;

    /// <summary>The command decided to change nothing, because of what it read; nothing was logged.</summary>
    /// <param name="At">The place in the log up to which it read.</param>
    internal sealed record Unchanged(LogPosition At) : WriteResult;

    /// <summary>The idempotency key names another write; nothing was logged.</summary>
    internal sealed record IdempotencyConflict : WriteResult;

    /// <summary>
    /// What the client's session has seen is not in the log: it was lost in a failover. Nothing was logged.
    /// </summary>
    internal sealed record SessionLost : WriteResult;
}
