using KvStore.Storage;

namespace KvStore.Node.Runtime;

/// <summary>
/// A thread-safe view of cluster time, the clock against which keys expire. It is this node's monotonic clock plus an
/// offset that the Raft core maintains, so a jump of the wall clock does not affect it (Rule 15 in
/// docs/replication.md).
/// </summary>
internal sealed class ClusterTime(TimeProvider time)
{
    // A follower's clock is corrected in steps of a few milliseconds. A larger step back means that it has been reset.
    private const long MaxHeldTicks = 100 * TimeSpan.TicksPerMillisecond;

    private readonly long _startedAt = time.GetTimestamp();
    private readonly double _ticksPerTimestamp = (double)TimeSpan.TicksPerSecond / time.TimestampFrequency;
    private long _offsetTicks;
    private long _minTimeTicks = long.MinValue;
    private long? _leaderTerm;

    /// <summary>The monotonic time since this instance was created. The Raft core's timers use this scale.</summary>
    public TimeSpan Elapsed => ToElapsed(time.GetTimestamp());

    /// <summary>The cluster time, in milliseconds.</summary>
    public long NowMs => NowUs / 1_000;

    /// <summary>The cluster time, in microseconds.</summary>
    public long NowUs => ToClusterTimeUs(Elapsed);

    /// <summary>The time to show to clients, in Unix milliseconds. Unlike the cluster time, it can jump.</summary>
    public long UnixNowMs => Steps.ToUnixMs(NowMs);

    /// <summary>Converts to Unix time outside a transaction, as the end of the log has it. The loop sets it.</summary>
    public ClockSteps Steps
    {
        get => Volatile.Read(ref field);
        set => Volatile.Write(ref field, value);
    } = ClockSteps.None;

    /// <inheritdoc cref="RaftStatus.ClockOffset"/>
    public TimeSpan Offset => new(Volatile.Read(ref _offsetTicks));

    /// <inheritdoc cref="RaftNode.HeldTimeMs"/>
    public long HeldTimeMs => Volatile.Read(ref _minTimeTicks) / TimeSpan.TicksPerMillisecond;

    /// <summary>
    /// Sets the <see cref="Offset"/>. After a correction the time stands still instead of going back, which would
    /// revive a key that has just expired. Call it on the loop.
    /// </summary>
    /// <param name="leaderTerm">The term in which this node leads, if it does. Within it, nothing is a reset.</param>
    public void SetOffset(TimeSpan offset, long? leaderTerm)
    {
        var stepBackTicks = _offsetTicks - offset.Ticks;
        if (stepBackTicks > 0)
        {
            var isCorrection = stepBackTicks <= MaxHeldTicks || (leaderTerm is not null && leaderTerm == _leaderTerm);
            var heldTicks = Math.Max(_minTimeTicks, Elapsed.Ticks + _offsetTicks);
            Volatile.Write(ref _minTimeTicks, isCorrection ? heldTicks : long.MinValue);
        }

        _leaderTerm = leaderTerm;
        Volatile.Write(ref _offsetTicks, offset.Ticks);
    }

    /// <summary>Makes all later readings exceed a time that a client has been given. Call it on the loop.</summary>
    public void AdvancePast(long timeUs) =>
        Volatile.Write(ref _minTimeTicks, Math.Max(_minTimeTicks, (timeUs + 1) * TimeSpan.TicksPerMicrosecond));

    /// <summary>Converts a timestamp to the scale of <see cref="Elapsed"/>.</summary>
    public TimeSpan ToElapsed(long timestamp) => new((long)((timestamp - _startedAt) * _ticksPerTimestamp));

    /// <summary>Converts a current value of <see cref="Elapsed"/> to cluster time.</summary>
    public long ToClusterTimeUs(TimeSpan elapsed) =>
        Math.Max((elapsed + Offset).Ticks, Volatile.Read(ref _minTimeTicks)) / TimeSpan.TicksPerMicrosecond;
}
