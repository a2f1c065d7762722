using KvStore.Node.Execution;

namespace KvStore.Node.Replication;

/// <summary>A command that has been appended to the log and is waiting for follower acknowledgements.</summary>
/// <param name="WriteQuorum">The number of followers that must acknowledge the entry.</param>
/// <param name="IsDuplicate">Whether the command is a retry of an entry with the same idempotency key.</param>
/// <param name="Deadline">The time at which the write completes with <see cref="WriteResult.Unknown"/>.</param>
internal sealed record LoggedWrite(
    PendingCommand Command, LogPosition Position, int WriteQuorum, bool IsDuplicate, TimeSpan Deadline)
{
    /// <summary>Whether the write succeeds only once it is committed, even while the leader cannot commit.</summary>
    public required bool RequiresCommit { get; init; }

    /// <summary>An earlier request that is waiting for the same entry; null if there is none.</summary>
    public LoggedWrite? Previous { get; init; }
}
