namespace KvStore.Node.Telemetry;

/// <summary>
/// The log messages of what stands around the replica: 1xx start and stop, 2xx clients, 3xx other nodes.
/// </summary>
internal static partial class Log
{
    [LoggerMessage(100, LogLevel.Information, "{NodeId} opened its store {StoreId} in {DataDirectory}")]
    public static partial void StoreOpened(this ILogger logger, string nodeId, string storeId, string dataDirectory);

    [LoggerMessage(
        101,
        LogLevel.Warning,
        "No CLUSTER_SECRET is set: whoever reaches this node can replicate to it and administer it")]
    public static partial void NoClusterSecret(this ILogger logger);

    [LoggerMessage(102, LogLevel.Information, "Listening on {Addresses}")]
    public static partial void Listening(this ILogger logger, string addresses);

    [LoggerMessage(103, LogLevel.Information, "Listening for Redis clients on {Address}")]
    public static partial void ListeningForRedis(this ILogger logger, string address);

    [LoggerMessage(
        104, LogLevel.Information, "Up to {Clients} clients are served at once: the process may open {Files} files")]
    public static partial void ClientLimit(this ILogger logger, int clients, int files);

    [LoggerMessage(105, LogLevel.Error, "The new certificates cannot be used. {Reason}")]
    public static partial void CertificateReloadFailed(this ILogger logger, string reason);

    [LoggerMessage(200, LogLevel.Error, "The connection of a Redis client failed in a way that nobody foresaw")]
    public static partial void RedisConnectionFailed(this ILogger logger, Exception exception);

    [LoggerMessage(214, LogLevel.Error, "A client could not be accepted; the next one may be")]
    public static partial void AcceptFailed(this ILogger logger, Exception exception);

    [LoggerMessage(201, LogLevel.Error, "A command failed in a way that nobody foresaw; nothing was written")]
    public static partial void CommandFailed(this ILogger logger, Exception exception);

    [LoggerMessage(202, LogLevel.Error, "{NodeId} cannot take part: {Reason}")]
    public static partial void NodeExcluded(this ILogger logger, string nodeId, string reason);

    [LoggerMessage(300, LogLevel.Error, "No connection to {Peer}: {Refusal}")]
    public static partial void PeerConnectionRefused(this ILogger logger, string peer, string refusal);

    [LoggerMessage(301, LogLevel.Error, "The connection to {Peer} was ended: {Reason}")]
    public static partial void PeerProtocolError(this ILogger logger, string peer, string reason);

    [LoggerMessage(304, LogLevel.Error, "Connecting to {Peer} failed in a way that nobody foresaw; it is tried again")]
    public static partial void PeerConnectFailed(this ILogger logger, string peer, Exception exception);

    [LoggerMessage(302, LogLevel.Warning, "The replication to {Follower} was {Change}")]
    public static partial void ReplicationPaused(this ILogger logger, string follower, string change);

    [LoggerMessage(
        303, LogLevel.Warning, "{NodeId} is cut off from the other nodes for {Seconds} s, as somebody has asked for")]
    public static partial void NodeIsolated(this ILogger logger, string nodeId, long seconds);
}
