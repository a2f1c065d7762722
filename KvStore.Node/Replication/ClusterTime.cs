namespace KvStore.Node.Replication;

/// <summary>The cluster's time for any thread, by which values end.</summary>
internal sealed class ClusterTime(TimeProvider time)
{
    private readonly long _startedAt = time.GetTimestamp();
    private long _offsetTicks;

    /// <summary>The core's time.</summary>
    public TimeSpan Elapsed => time.GetElapsedTime(_startedAt);

    /// <summary>Milliseconds since 1970.</summary>
    public long NowMs => (long)(Elapsed + Offset).TotalMilliseconds;

    /// <inheritdoc cref="RaftNode.ClockOffset"/>
    public TimeSpan Offset
    {
        get => new(Volatile.Read(ref _offsetTicks));
        set => Volatile.Write(ref _offsetTicks, value.Ticks);
    }
}
