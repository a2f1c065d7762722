namespace KvStore.Transport;

/// <summary>A connection that reports how much of its output it has sent, and so no longer holds in memory.</summary>
public interface ISendProgress
{
    /// <summary>The number of bytes sent since the connection was opened. Thread-safe.</summary>
    long SentBytes { get; }
}
