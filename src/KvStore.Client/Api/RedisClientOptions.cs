namespace KvStore.Client;

/// <summary>What StackExchange.Redis needs in its connection string, beside the address and the credentials.</summary>
public static class RedisClientOptions
{
    // By default, a write waits up to 10 s for a leader and 5 s for its quorum. The client's timeouts for asynchronous
    // calls and for connecting follow this one.
    private const string Timeout = ",syncTimeout=20000";

    // With shards, the health check of AddRedisClient sends CLUSTER INFO, which the client otherwise refuses to send.
    private const string AdminMode = ",allowAdmin=true";

    /// <summary>Returns the options, each preceded by a comma.</summary>
    public static string Format(bool isSharded) => isSharded ? Timeout + AdminMode : Timeout;
}
