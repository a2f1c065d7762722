using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>The end of a read, whose handler has a result if the outcome is <see cref="ReadOutcome.Ready"/>.</summary>
/// <param name="Ticket">The node's leadership at the start of the last run.</param>
/// <param name="Transaction">The transaction of that run; null if the handler has not run.</param>
internal readonly record struct FinishedRead(ReadOutcome Outcome, ReadTicket Ticket, Transaction? Transaction)
{
    /// <summary>How long a result under a read index has waited to be committed; null if it did not have to.</summary>
    public TimeSpan? CommitWait { get; init; }
}
