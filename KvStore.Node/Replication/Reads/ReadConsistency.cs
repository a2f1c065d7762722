namespace KvStore.Node.Replication;

/// <summary>What a read guarantees (Rule 14 in docs/replication.md).</summary>
internal enum ReadConsistency
{
    /// <summary>It sees what is visible on this node.</summary>
    Local,

    /// <summary>It also sees every entry up to its session's position.</summary>
    Session,

    /// <summary>It is linearizable without relying on clocks: a read-index round confirms the leader.</summary>
    Linearizable,

    /// <summary>
    /// It is local on a follower. On the leader it is linearizable once the caller has confirmed its
    /// <see cref="ReadTicket"/>, which usually takes only the lease.
    /// </summary>
    Lease,
}
