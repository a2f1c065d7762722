namespace KvStore.Web.Cluster;

/// <summary>The consistency levels at which a node serves reads.</summary>
internal enum ReadConsistency
{
    /// <summary>Returns whatever is visible on the node, which may be stale.</summary>
    Local,

    /// <summary>Waits until the node has caught up with the client's session token.</summary>
    Session,

    /// <summary>A linearizable read, which only the leader serves.</summary>
    Latest,
}
