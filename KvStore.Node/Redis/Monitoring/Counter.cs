namespace KvStore.Node.Redis;

/// <summary>The counters of <see cref="ServerStatistics"/> that are not specific to a command.</summary>
internal enum Counter
{
    Connections,
    RejectedConnections,
    BytesIn,
    BytesOut,
    Reads,
    Writes,
    SentinelLookups,
    KeyspaceHits,
    KeyspaceMisses,
    HttpKeyReads,
}
