namespace KvStore.Node.Sharding;

/// <summary>Another shard's response, with this shard's cluster time before the request and after it.</summary>
internal sealed record RoundTrip(ShardResponse Response, long SentAtMs, long ReceivedAtMs)
{
    /// <summary>Returns how much would arrive in a time, at the rate of this response.</summary>
    public long EstimateBytes(long durationMs) =>
        Response.CalculateSize() * durationMs / Math.Max(1, ReceivedAtMs - SentAtMs);
}
