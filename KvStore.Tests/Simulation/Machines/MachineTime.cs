namespace KvStore.Tests.Simulation;

/// <summary>One machine's clocks: a monotonic clock that may drift, and a wall clock that may be skewed.</summary>
internal sealed class MachineTime(VirtualTime time) : TimeProvider
{
    private TimeSpan _driftChangedAt;
    private TimeSpan _earlierGain; // What the monotonic clock had gained on the true time when the drift last changed.
    private TimeSpan _earlierError;

    /// <summary>The fraction by which the monotonic clock runs fast; negative if it runs slow.</summary>
    public double Drift
    {
        get;
        set
        {
            _earlierGain += CurrentGain;
            _earlierError = TotalDriftError;
            _driftChangedAt = time.Now;
            field = value;
        }
    }

    /// <summary>The time that the monotonic clock has gained, plus the time that it has lost.</summary>
    public TimeSpan TotalDriftError => _earlierError + CurrentGain.Duration();

    /// <summary>
    /// The time that the current iteration has spent in fsyncs. An iteration is a single event in virtual time, so
    /// this machine's clocks run ahead by that much until the iteration ends.
    /// </summary>
    public TimeSpan SyncDelay { get; set; }

    /// <summary>The error of this machine's wall clock alone.</summary>
    public TimeSpan WallClockSkew { get; set; }

    /// <summary>The sum of the steps that the wall clock has made along with a majority.</summary>
    public TimeSpan WallClockStep { get; set; }

    /// <inheritdoc />
    public override long TimestampFrequency => time.TimestampFrequency;

    private TimeSpan CurrentGain => new((long)((time.Now.Ticks - _driftChangedAt.Ticks) * Drift));

    // A slow clock is slow during an fsync too. Otherwise it would step back when the iteration has ended.
    private long SyncDelayTicks => (long)(SyncDelay.Ticks * (1 + Math.Min(Drift, 0)));

    /// <inheritdoc />
    public override long GetTimestamp() =>
        time.GetTimestamp() + _earlierGain.Ticks + CurrentGain.Ticks + SyncDelayTicks;

    /// <inheritdoc />
    public override DateTimeOffset GetUtcNow() => time.GetUtcNow() + WallClockStep + WallClockSkew + SyncDelay;
}
