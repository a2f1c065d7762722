namespace KvStore.Transport;

internal static partial class MemoryLog
{
    [LoggerMessage(
        204,
        LogLevel.Warning,
        "Evicted {Client}, which held {Bytes} bytes, mostly for {Use}: memory for clients is limited to {LimitBytes} "
            + "bytes (CLIENT_MEMORY_MB), and {Reason}")]
    public static partial void ClientEvicted(
        this ILogger logger, string client, long bytes, MemoryUse use, long limitBytes, string reason);
}
