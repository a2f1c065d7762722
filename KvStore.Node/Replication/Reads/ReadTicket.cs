using KvStore.Node.Runtime;

namespace KvStore.Node.Replication;

/// <summary>
/// This node's leadership at the start of a read of the visible state. It determines when the result may be returned:
/// at once on a follower, where the read is local, and once it is linearizable on the leader.
/// </summary>
/// <remarks>
/// The lease need only be valid at the start. The visible state then has every committed write, and whatever it gains
/// during the read is either committed or delays the result until it is.
/// </remarks>
internal readonly struct ReadTicket
{
    private readonly LeaderReads? _reads;

    /// <param name="reads">The node's current or most recent term as leader; null on any other follower.</param>
    public ReadTicket(LeaderReads? reads, ClusterTime clock)
    {
        var now = clock.Elapsed;
        _reads = reads;
        NowUs = clock.ToClusterTimeUs(now);
        IsLeader = reads is { IsDeposed: false };
        SafeTimeMs = IsLeader ? reads!.SafeTimeMs : long.MaxValue;
        HasLease = IsLeader && reads!.HasLease(now);
        if (HasLease)
        {
            reads!.OnLeaseUsed(now);
        }
    }

    /// <summary>The cluster time at the start, in microseconds since the Unix epoch.</summary>
    public long NowUs { get; }

    /// <summary>The <see cref="LeaderReads.SafeTimeMs"/> at the start; the maximum value on a follower.</summary>
    public long SafeTimeMs { get; }

    /// <summary>Whether the node was the leader, as far as it knew.</summary>
    public bool IsLeader { get; }

    /// <summary>The term in which the node was the leader, or null if it was not.</summary>
    public long? LeaderTerm => IsLeader ? _reads!.Term : null;

    /// <summary>Whether the node held a lease, so that no other leader had committed anything newer.</summary>
    public bool HasLease { get; }

    /// <summary>Returns whether the result can be returned without <see cref="ConfirmAsync"/>.</summary>
    /// <param name="position">The latest log position that the read has observed.</param>
    public bool IsConfirmed(LogPosition position)
    {
        if (_reads is null)
        {
            return true;
        }

        var isCommitted = position.Index <= _reads.CommitIndex;

        // A deposed leader serves local reads like any follower. A client that reconnects may not know of the change,
        // however, so it withholds the writes that it failed to commit.
        return IsLeader ? HasLease && isCommitted : isCommitted || position.Term > _reads.Term;
    }

    /// <summary>Waits for the confirmation of a result for which <see cref="IsConfirmed"/> is false.</summary>
    public Task<ReadOutcome> ConfirmAsync(LogPosition position) => _reads!.ConfirmAsync(position.Index);
}
