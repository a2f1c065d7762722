namespace KvStore.Node.Runtime;

/// <summary>
/// A thread-safe view of cluster time, the clock against which keys expire. It is this node's monotonic clock plus an
/// offset that the Raft core maintains, so a jump of the wall clock does not affect it (Rule 15 in
/// docs/replication.md).
/// </summary>
internal sealed class ClusterTime(TimeProvider time)
{
    private readonly long _startedAt = time.GetTimestamp();
    private readonly double _ticksPerTimestamp = (double)TimeSpan.TicksPerSecond / time.TimestampFrequency;
    private long _offsetTicks;

    /// <summary>The monotonic time since this instance was created. The Raft core's timers use this scale.</summary>
    public TimeSpan Elapsed => new((long)((time.GetTimestamp() - _startedAt) * _ticksPerTimestamp));

    /// <summary>The cluster time, in milliseconds since the Unix epoch.</summary>
    public long NowMs => ToClusterTimeMs(Elapsed);

    /// <inheritdoc cref="RaftStatus.ClockOffset"/>
    public TimeSpan Offset
    {
        get => new(Volatile.Read(ref _offsetTicks));
        set => Volatile.Write(ref _offsetTicks, value.Ticks);
    }

    /// <summary>Converts a value of <see cref="Elapsed"/> to cluster time.</summary>
    public long ToClusterTimeMs(TimeSpan elapsed) => (long)(elapsed + Offset).TotalMilliseconds;
}
