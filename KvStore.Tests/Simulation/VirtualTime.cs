namespace KvStore.Tests.Simulation;

/// <summary>A clock that stands still between events, and the queue of what is to happen when.</summary>
internal sealed class VirtualTime : TimeProvider
{
    private const int EventsAtOnceMax = 10_000;

    private readonly PriorityQueue<Action, (TimeSpan At, long Order)> _events = new();
    private long _order;
    private int _eventsNow;

    /// <summary>The time since the beginning.</summary>
    public TimeSpan Now { get; private set; }

    /// <summary>The same in milliseconds since 1970.</summary>
    public long NowMs => GetUtcNow().ToUnixTimeMilliseconds();

    /// <inheritdoc />
    public override long TimestampFrequency => TimeSpan.TicksPerSecond;

    /// <inheritdoc />
    public override long GetTimestamp() => Now.Ticks;

    /// <inheritdoc />
    public override DateTimeOffset GetUtcNow() => DateTimeOffset.UnixEpoch.AddYears(50) + Now;

    /// <summary>Does something after a pause.</summary>
    public void Schedule(TimeSpan pause, Action action) => _events.Enqueue(action, (Now + pause, _order++));

    /// <summary>Does what comes next.</summary>
    /// <returns>
    /// False when nothing is left before <paramref name="end"/>; the time is then <paramref name="end"/>.
    /// </returns>
    public bool Step(TimeSpan end)
    {
        if (!_events.TryPeek(out _, out var next) || next.At > end)
        {
            Now = end;
            return false;
        }

        var action = _events.Dequeue();
        _eventsNow = next.At == Now ? _eventsNow + 1 : 0;
        if (_eventsNow > EventsAtOnceMax)
        {
            throw new InvalidOperationException(
                $"The time stands still at {Now}: somebody has always something to do.");
        }

        Now = next.At;
        action();
        return true;
    }
}

/// <summary>The clocks of one machine: elapsed time is right, and the wall clock may be wrong.</summary>
internal sealed class MachineTime(VirtualTime time) : TimeProvider
{
    /// <summary>How long the fsync of the step has taken that is under way. The others come to that later.</summary>
    public TimeSpan SyncDelay { get; set; }

    public TimeSpan WallClockSkew { get; set; }

    /// <inheritdoc />
    public override long TimestampFrequency => time.TimestampFrequency;

    /// <inheritdoc />
    public override long GetTimestamp() => time.GetTimestamp() + SyncDelay.Ticks;

    /// <inheritdoc />
    public override DateTimeOffset GetUtcNow() => time.GetUtcNow() + WallClockSkew;
}
