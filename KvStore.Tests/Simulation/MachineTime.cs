namespace KvStore.Tests.Simulation;

/// <summary>One machine's clocks: an accurate monotonic clock, and a wall clock that may be skewed.</summary>
internal sealed class MachineTime(VirtualTime time) : TimeProvider
{
    /// <summary>
    /// The time that the current iteration has spent in its fsync. An iteration is a single event in virtual time, so
    /// this machine's monotonic clock runs ahead by that much until the iteration ends.
    /// </summary>
    public TimeSpan SyncDelay { get; set; }

    /// <summary>The wall clock minus the true time.</summary>
    public TimeSpan WallClockSkew { get; set; }

    /// <inheritdoc />
    public override long TimestampFrequency => time.TimestampFrequency;

    /// <inheritdoc />
    public override long GetTimestamp() => time.GetTimestamp() + SyncDelay.Ticks;

    /// <inheritdoc />
    public override DateTimeOffset GetUtcNow() => time.GetUtcNow() + WallClockSkew;
}
