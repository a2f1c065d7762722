using KvStore.Node.Runtime;
using KvStore.Storage;

namespace KvStore.Node.Replication;

/// <summary>
/// This node's leadership at the start of a read of the visible state. It determines when the result may be returned:
/// at once on a follower, where the read is local, and once it is linearizable on the leader. A read under a
/// <see cref="ReadIndex"/> is linearizable on any node.
/// </summary>
/// <remarks>
/// The lease need only be valid at the start. The visible state then has every committed write, and whatever it gains
/// during the read is either committed or delays the result until it is.
/// </remarks>
internal readonly struct ReadTicket
{
    private readonly LeaderReads? _reads;
    private readonly LogEnd _logEnd;

    /// <param name="reads">The node's current or most recent term as leader; null on any other follower.</param>
    public ReadTicket(LeaderReads? reads, ClusterTime clock)
    {
        IsEarly = reads is { IsDeposed: false, HasOutwaitedPreviousLease: false }; // Before the clock is read.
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

    /// <summary>Starts a read of the log tail at the leader's time. This node's clock plays no part.</summary>
    /// <remarks>
    /// The log may have grown since the leader's response. A later write may have found more keys expired, so the read
    /// then takes place at the time of that write. An earlier write does not count: it may be a previous leader's,
    /// whose time was ahead, and the present leader can still renew a key that had expired by then.
    /// </remarks>
    public ReadTicket(ReadIndex index, LogEnd logEnd)
    {
        Index = index;
        _logEnd = logEnd;
        var laterWriteMs = logEnd.WriteIndex > index.Leader.LastIndex ? logEnd.WriteTimeMs : 0;
        NowUs = Math.Max(index.Leader.TimeUs, laterWriteMs * 1_000);
        SafeTimeMs = Math.Max(index.Leader.SafeTimeMs, laterWriteMs);
    }

    /// <summary>The index under which the read runs, if any.</summary>
    public ReadIndex? Index { get; }

    /// <summary>Whether the read needs a new index: the term is over, or a later write's time is unknown.</summary>
    public bool IsOutdated => Index is not null
        && (!Index.IsCurrent || (_logEnd.WriteTimeMs == 0 && _logEnd.WriteIndex > Index.Leader.LastIndex));

    /// <summary>Whether the node was a new leader whose time may have been behind its predecessor's.</summary>
    public bool IsEarly { get; }

    /// <summary>The cluster time at the start, in microseconds.</summary>
    public long NowUs { get; }

    /// <summary>The time up to which expiries are certain; the maximum value for a follower's local read.</summary>
    public long SafeTimeMs { get; }

    /// <summary>Whether the node was the leader, as far as it knew.</summary>
    public bool IsLeader { get; }

    /// <summary>The term in which the node was the leader, or null if it was not.</summary>
    public long? LeaderTerm => IsLeader ? _reads!.Term : null;

    /// <summary>Whether the node held a lease, so that no other leader had committed anything newer.</summary>
    public bool HasLease { get; }

    /// <summary>Returns whether a run under an index has seen an entry that arrived after its start.</summary>
    public bool HasReadLaterEntry(Transaction txn) => txn.ReadPosition.Index > _logEnd.Position.Index;

    /// <summary>Returns the last entry on which a result depends: for a value, or as the proof of an expiry.</summary>
    public LogPosition GetDependency(Transaction txn) => txn.Clock.LatestExpiryMs > Index?.Leader.SafeTimeMs
        ? txn.ReadPosition.Max(_logEnd.Position)
        : txn.ReadPosition;

    /// <summary>Returns whether the result can be returned without <see cref="ConfirmAsync"/>.</summary>
    /// <param name="position">The latest log position that the read has observed.</param>
    public bool IsConfirmed(LogPosition position)
    {
        if (_reads is null)
        {
            return Index?.IsCommitted(position) ?? true;
        }

        var isCommitted = position.Index <= _reads.CommitIndex;

        // A deposed leader serves local reads like any follower. A client that reconnects may not know of the change,
        // however, so it withholds the writes that it failed to commit.
        return IsLeader ? HasLease && isCommitted : isCommitted || position.Term > _reads.Term;
    }

    /// <summary>Waits for the confirmation of a result for which <see cref="IsConfirmed"/> is false.</summary>
    /// <remarks>With an <see cref="Index"/>, use <see cref="ReadIndex.Confirm"/> instead.</remarks>
    public Task<ReadOutcome> ConfirmAsync(LogPosition position) => _reads!.ConfirmAsync(position.Index);
}
