namespace KvStore.Raft;

/// <summary>
/// Versions of the disk and wire format. A release that writes something its predecessor cannot read increments the
/// version, and uses the new features only after all nodes are upgraded and the cluster's format is raised (Rule 16).
/// </summary>
/// <remarks>
/// Format 0 is that of release 1.0. Format 1 adds ACL users, hash field expiration, functions, producer IDs of stream
/// entries, HyperLogLogs in Redis's encoding, log entries that pack many rows into one block, and snapshots that carry
/// rows in their stored form. Format 2 adds large strings that are stored in chunks, and log entries that delete all
/// keys. Format 3 adds numbered databases, keys of any bytes, larger values, the order of hash fields, keyspace events
/// and leader leases. Format 4 adds the comparison of state hashes, and the rebuilding of damaged stores. Format 5
/// adds membership changes, and the members' addresses.
/// </remarks>
public static class FormatVersions
{
    /// <summary>The latest format that this release can read. It also reads all earlier formats.</summary>
    public const int Latest = 5;
}
