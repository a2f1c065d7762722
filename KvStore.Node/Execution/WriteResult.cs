namespace KvStore.Node.Execution;

/// <summary>
/// The result of a submitted command. Only a <see cref="Logged"/> result can take effect; every other result guarantees
/// that nothing was written (Accurate Outcomes).
/// </summary>
internal closed record WriteResult
{
    /// <summary>The value of the <c>kvstore.outcome</c> tag in metrics and traces.</summary>
    public string Outcome => this switch
    {
        Success => "success",
        Unknown => "unknown",
        Unchanged => "unchanged",
        _ => "rejected",
    };

    /// <summary>Whether the command was refused for a reason that another leader would not have.</summary>
    public bool NeedsAnotherLeader => this is NotLeader or Rejected { IsLeadershipInDoubt: true };

    /// <summary>The write was appended to the leader's log.</summary>
    /// <param name="Index">The entry's log index, which the HTTP API calls its version.</param>
    /// <param name="ReplicatedTo">The number of followers that had acknowledged the entry.</param>
    internal closed record Logged(long Index, long Term, int ReplicatedTo, int WriteQuorum) : WriteResult;

    /// <summary>The write quorum has acknowledged the write.</summary>
    /// <param name="IsCommitted">Whether the write is committed, so that it survives any failover.</param>
    /// <param name="IsDuplicate">Whether the request was a retry of an entry with the same idempotency key.</param>
    /// <param name="Lag">The simulated lag that the write had to wait for.</param>
    internal sealed record Success(
        long Index, long Term, int ReplicatedTo, int WriteQuorum, bool IsCommitted, bool IsDuplicate, TimeSpan Lag)
        : Logged(Index, Term, ReplicatedTo, WriteQuorum);

    /// <summary>The write was logged but not confirmed. It might take effect or be lost.</summary>
    internal sealed record Unknown(long Index, long Term, int ReplicatedTo, int WriteQuorum, string Reason)
        : Logged(Index, Term, ReplicatedTo, WriteQuorum)
    {
        /// <summary>Whether the write is committed, and lacks only its write quorum.</summary>
        public bool IsCommitted { get; init; }
    }

    /// <summary>The command was refused, and can safely be retried.</summary>
    internal sealed record Rejected(string Reason) : WriteResult
    {
        /// <summary>The node is shutting down, so a retry has to go to its successor.</summary>
        public static Rejected Stopping { get; } =
            new("The node is stopping.") { IsLeadershipInDoubt = true, IsFinal = true };

        /// <summary>Whether this replica accepts no more commands, because it is stopping or has halted.</summary>
        public bool IsFinal { get; init; }

        /// <summary>Whether the cause is that this node is losing its leadership.</summary>
        public bool IsLeadershipInDoubt { get; init; }

        /// <summary>Whether the write would exceed a limit, so that only deletes or more space help.</summary>
        public bool IsOutOfSpace { get; init; }

        /// <summary>Whether that limit is the <c>maxmemory</c> of a database, rather than the quota.</summary>
        public bool ExceedsSizeLimit { get; init; }

        /// <summary>Whether the command ran, but what it read could not be confirmed.</summary>
        public bool IsUnconfirmed { get; init; }
    }

    /// <summary>This node is not the leader.</summary>
    /// <param name="LeaderId">The current leader; null if none is known.</param>
    internal sealed record NotLeader(string? LeaderId) : WriteResult
    {
        /// <summary>The term in which the command ran as <see cref="Unchanged"/>; null if it did not.</summary>
        public long? UnchangedInTerm { get; init; }
    }

    /// <summary>The command ran but had nothing to write, for example because its condition was not met.</summary>
    /// <param name="At">The log position that the command's reads depend on.</param>
    internal sealed record Unchanged(LogPosition At) : WriteResult;

    /// <summary>The idempotency key has already been used for a different write.</summary>
    internal sealed record IdempotencyConflict : WriteResult;

    /// <summary>The session's position is not in the log, because it was lost in a failover.</summary>
    internal sealed record SessionLost : WriteResult;
}
