namespace KvStore.Proxy;

/// <summary>The proxy's log messages. Their event IDs are 4xx.</summary>
internal static partial class ProxyLog
{
    [LoggerMessage(400, LogLevel.Information, "Relaying to {NodeId}, the leader of term {Term}")]
    public static partial void LeaderFound(this ILogger logger, string nodeId, long term);

    [LoggerMessage(404, LogLevel.Information, "The reader endpoint is at {Address}")]
    public static partial void ListeningForReaders(this ILogger logger, string address);

    [LoggerMessage(EventId = 401, Message = "Cannot reach {NodeId} at {Address}: {Reason}")]
    public static partial void NodeUnreachable(
        this ILogger logger, LogLevel level, string nodeId, Uri address, string reason);

    [LoggerMessage(402, LogLevel.Warning, "Cannot connect to the Redis listener of {NodeId}: {Reason}")]
    public static partial void RedisListenerUnreachable(this ILogger logger, string nodeId, string reason);

    [LoggerMessage(
        403,
        LogLevel.Warning,
        "Not repeating the {Protocol} request of {Client}: {NodeId} is the third node lost with it in flight")]
    public static partial void RequestNotRepeated(this ILogger logger, string protocol, string client, string nodeId);
}
