namespace KvStore.Node.Replication;

/// <summary>What a read guarantees (Rule 14 in docs/replication.md).</summary>
internal enum ReadConsistency
{
    /// <summary>It sees what is visible on this node.</summary>
    Local,

    /// <summary>It also sees every entry up to its session's position.</summary>
    Session,

    /// <summary>It is linearizable on any node, without relying on clocks: a quorum confirms the leader.</summary>
    Linearizable,

    /// <summary>
    /// It is linearizable once the caller has confirmed its <see cref="ReadTicket"/>, which usually takes only the
    /// lease. On a follower it is local, unless the caller brings a <see cref="ReadIndex"/>.
    /// </summary>
    Lease,
}
