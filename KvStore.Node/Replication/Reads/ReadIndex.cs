using KvStore.Node.Runtime;
using KvStore.Node.Telemetry;

namespace KvStore.Node.Replication;

/// <summary>
/// A state of the leader that this node has reached: it has the leader's log of that moment, and the committed part is
/// visible. It serves the reads that had arrived before it was requested, and no others (Rule 25). Thread-safe.
/// </summary>
/// <param name="Terms">The terms of this node's log when it had reached that state.</param>
/// <param name="AnsweredAt">The <see cref="ClusterTime.Elapsed"/> at which the leader's response arrived.</param>
/// <param name="ReachedAt">The time, on the same scale, at which this node had caught up with it.</param>
internal sealed record ReadIndex(
    ReadIndexClient Client, ReadIndexResponse Leader, LogTerms Terms, TimeSpan AnsweredAt, TimeSpan ReachedAt)
{
    /// <summary>Whether its term has not ended. A later leader can truncate the log.</summary>
    public bool IsCurrent => Client.Term == Leader.Term;

    /// <summary>Returns whether an entry that was read under this index is committed and visible by now.</summary>
    public bool IsCommitted(LogPosition position) =>
        position.Index <= Leader.CommitIndex || (position.Index <= Client.ApplicableIndex && IsCurrent);

    /// <summary>Waits until an entry that was read under this index is committed and visible.</summary>
    /// <param name="complete">Called on the loop; with <see cref="ReadOutcome.NotLeader"/> if it is lost.</param>
    public void Confirm(LogPosition position, Action<ReadOutcome> complete) =>
        Client.Request(ReadIndexKind.Commit, (outcome, later) =>
        {
            var isLost = later is not null
                && (later.Leader.CommitIndex < position.Index || later.Terms.TermAt(position.Index) != position.Term);
            complete(isLost ? ReadOutcome.NotLeader : outcome);
        });

    /// <summary>Adds what a read has waited for to its trace.</summary>
    /// <param name="requestedAt">The <see cref="ClusterTime.Elapsed"/> at which it began to wait.</param>
    /// <param name="now">The present on that scale.</param>
    public void Trace(ActivityContext parent, TimeSpan requestedAt, TimeSpan now)
    {
        NodeTracing.Record("read index", parent, AnsweredAt - requestedAt, Leader.CommitIndex, now - AnsweredAt);
        NodeTracing.Record("catch up", parent, ReachedAt - AnsweredAt, Leader.CommitIndex, now - ReachedAt);
    }
}
