namespace KvStore.Web.Cluster;

/// <summary>The consistency levels at which a node serves reads, in the order of the page's columns.</summary>
internal enum ReadConsistency
{
    /// <summary>Returns whatever is visible on the node, which may be stale.</summary>
    Local,

    /// <summary>A linearizable read, for which a follower waits until it has caught up with the leader.</summary>
    Latest,

    /// <summary>Waits until the node has caught up with the client's session token.</summary>
    Session,
}
