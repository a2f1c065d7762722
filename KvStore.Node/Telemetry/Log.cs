using KvStore.Transport;

namespace KvStore.Node.Telemetry;

/// <summary>
/// The node's log messages. Event IDs are unique: 1xx for startup and configuration, 2xx for clients and commands,
/// 3xx for peers and membership, and 4xx for the proxy. IDs from 1000 belong to Raft events.
/// <see cref="ListenerLog"/> has the messages of the first two ranges that a proxy also writes.
/// </summary>
internal static partial class Log
{
    [LoggerMessage(100, LogLevel.Information, "{NodeId} opened its store {StoreId} in {DataDirectory}")]
    public static partial void StoreOpened(this ILogger logger, string nodeId, string storeId, string dataDirectory);

    [LoggerMessage(
        101,
        LogLevel.Warning,
        "Protected mode is off and CLUSTER_SECRET is not set: anyone who can reach this node can replicate to it")]
    public static partial void NoClusterSecret(this ILogger logger);

    [LoggerMessage(
        108,
        LogLevel.Information,
        "REDIS_PASSWORD is not set, so only this machine or container is served without a password (protected mode)")]
    public static partial void ProtectedModeIsOn(this ILogger logger);

    [LoggerMessage(
        107,
        LogLevel.Warning,
        "The database in {DataDirectory} is open in another process; waiting up to {Seconds} s for that to exit")]
    public static partial void WaitingForDatabase(this ILogger logger, string dataDirectory, double seconds);

    [LoggerMessage(180, LogLevel.Information, "The limits and eviction policies are now: {Settings}")]
    public static partial void EvictionSettingsChanged(this ILogger logger, string settings);

    [LoggerMessage(
        190,
        LogLevel.Information,
        "Simulated lag is on: followers delay each write by {MinDelayMs} to {MaxDelayMs} ms. "
        + "The cluster page or POST /config/lag turns it off, and MAX_DELAY_MS is its initial value")]
    public static partial void SimulatedLag(this ILogger logger, int minDelayMs, int maxDelayMs);

    [LoggerMessage(201, LogLevel.Error, "Unhandled exception in a command; nothing was written")]
    public static partial void CommandFailed(this ILogger logger, Exception exception);

    [LoggerMessage(210, LogLevel.Warning, "{Problem}")]
    public static partial void ThreadStalled(this ILogger logger, string problem);

    [LoggerMessage(211, LogLevel.Information, "{NodeId} is no longer stalled")]
    public static partial void StallEnded(this ILogger logger, string nodeId);

    [LoggerMessage(300, LogLevel.Error, "Cannot connect to {PeerId}: {Reason}")]
    public static partial void PeerConnectionRefused(this ILogger logger, string peerId, string reason);

    [LoggerMessage(301, LogLevel.Error, "Closed the connection to {PeerId} after a protocol error: {Reason}")]
    public static partial void PeerProtocolError(this ILogger logger, string peerId, string reason);

    [LoggerMessage(302, LogLevel.Warning, "Replication to {FollowerId} was {Change} by the operator")]
    public static partial void ReplicationPauseChanged(this ILogger logger, string followerId, string change);

    [LoggerMessage(
        303, LogLevel.Warning, "{NodeId} is isolated from the other nodes for {Seconds} s at the operator's request")]
    public static partial void NodeIsolated(this ILogger logger, string nodeId, long seconds);

    [LoggerMessage(304, LogLevel.Error, "Unhandled exception while connecting to {PeerId}; retrying")]
    public static partial void PeerConnectFailed(this ILogger logger, string peerId, Exception exception);

    [LoggerMessage(305, LogLevel.Error, "{NodeId} cannot participate in the cluster: {Reason}")]
    public static partial void NodeExcluded(this ILogger logger, string nodeId, string reason);

    [LoggerMessage(
        306,
        LogLevel.Warning,
        "{NodeId} is configured as a single node, but its cluster has grown. If it loses its data, it can start a "
        + "second cluster: replace NODES with JOIN and PEER_URL, as in docs/how-to/change-members.md#a-single-node")]
    public static partial void SingleNodeSettingOutgrown(this ILogger logger, string nodeId);
}
