namespace KvStore.Tests.Harness;

/// <summary>Has real timers, and timestamps that only a test advances.</summary>
internal sealed class ManualTimestamps : TimeProvider
{
    private long _ticks = 1;

    public override long TimestampFrequency => TimeSpan.TicksPerSecond;

    public override long GetTimestamp() => Volatile.Read(ref _ticks);

    public void Advance(TimeSpan duration) => Interlocked.Add(ref _ticks, duration.Ticks);
}
