namespace KvStore.Raft;

/// <summary>A follower's reading of its wall clock, and when, on the leader's monotonic clock, it was taken.</summary>
/// <param name="WallClockMs">The reading, in Unix milliseconds.</param>
/// <param name="EarliestMs">When the leader sent a request that the follower had received by then.</param>
/// <param name="LatestMs">When the leader received the reading.</param>
internal readonly record struct WallClockSample(long WallClockMs, long EarliestMs, long LatestMs)
{
    /// <summary>
    /// Returns the least by which the follower's clock is ahead of another, or if negative, behind it. A response that
    /// has waited for a disk or a paused leader thus does not pass for a clock that is behind.
    /// </summary>
    /// <param name="offsetMs">The other clock minus the leader's monotonic clock.</param>
    public long GetErrorMs(long offsetMs) =>
        Math.Clamp(offsetMs, WallClockMs - LatestMs, WallClockMs - EarliestMs) - offsetMs;
}
