using System.Net;

namespace KvStore.Transport;

/// <summary>The log messages that nodes and proxies share. Event IDs are unique across all projects.</summary>
public static partial class ListenerLog
{
    [LoggerMessage(102, LogLevel.Information, "Listening on {Addresses}")]
    internal static partial void Listening(this ILogger logger, string addresses);

    /// <summary>Logs the address of the Redis listener.</summary>
    [LoggerMessage(103, LogLevel.Information, "Listening for Redis clients on {Address}")]
    public static partial void ListeningForRedis(this ILogger logger, string address);

    /// <summary>Logs <see cref="Admission.MaxClients"/>.</summary>
    [LoggerMessage(
        104, LogLevel.Information, "Accepting up to {MaxClients} clients; the limit of open files is {MaxOpenFiles}")]
    public static partial void ClientLimit(this ILogger logger, int maxClients, int maxOpenFiles);

    [LoggerMessage(105, LogLevel.Error, "Failed to reload the TLS certificates. {Reason}")]
    internal static partial void CertificateReloadFailed(this ILogger logger, string reason);

    [LoggerMessage(106, LogLevel.Information, "Not listening for Redis clients on {Address}. {Reason}")]
    internal static partial void OptionalAddressSkipped(this ILogger logger, IPAddress address, string reason);

    /// <summary>Logs an unexpected exception that has closed one Redis connection.</summary>
    [LoggerMessage(200, LogLevel.Error, "Unhandled exception on a Redis client connection")]
    public static partial void RedisConnectionFailed(this ILogger logger, Exception exception);

    [LoggerMessage(203, LogLevel.Error, "Failed to accept a client connection; the listener continues")]
    internal static partial void AcceptFailed(this ILogger logger, Exception exception);

    [LoggerMessage(
        230,
        LogLevel.Warning,
        "Closed the connection of {Client} before it authenticated, because {Reason}. That makes {Count} since the "
            + "start; this is logged at most once a minute")]
    internal static partial void UnauthenticatedClientDropped(
        this ILogger logger, string client, string reason, long count);
}
