namespace KvStore.Node.Sharding;

/// <summary>Another shard's response, with this shard's cluster time before the request and after it.</summary>
internal sealed record RoundTrip(ShardResponse Response, long SentAtMs, long ReceivedAtMs)
{
    /// <summary>An upper bound on how far this shard's cluster time is ahead of the other's.</summary>
    public long MaxShiftMs => ReceivedAtMs - Response.TimeMs;

    /// <summary>Returns whether the clocks can differ by about this much. A slow response proves little.</summary>
    public bool AgreesWith(long shiftMs, long toleranceMs) =>
        shiftMs >= SentAtMs - Response.TimeMs - toleranceMs && shiftMs <= MaxShiftMs + toleranceMs;

    /// <summary>Returns how much would arrive in a time, at the rate of this response.</summary>
    public long EstimateBytes(long durationMs) =>
        Response.CalculateSize() * durationMs / Math.Max(1, ReceivedAtMs - SentAtMs);
}
