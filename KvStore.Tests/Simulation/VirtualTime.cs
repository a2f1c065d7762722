namespace KvStore.Tests.Simulation;

/// <summary>The simulation's event queue, and a clock that jumps from one event to the next.</summary>
internal sealed class VirtualTime : TimeProvider
{
    private const int MaxEventsPerInstant = 10_000;

    private static readonly DateTimeOffset StartTime = DateTimeOffset.UnixEpoch.AddYears(50);

    // The sequence number makes simultaneous events run in the order in which they were scheduled.
    private readonly PriorityQueue<Action, (long Ticks, long Sequence)> _events = new();
    private long _nextSequence;
    private int _eventsAtThisInstant;

    /// <summary>The time since the start of the simulation.</summary>
    public TimeSpan Now { get; private set; }

    /// <summary>The true time in Unix milliseconds.</summary>
    public long NowMs => GetUtcNow().ToUnixTimeMilliseconds();

    /// <inheritdoc />
    public override long TimestampFrequency => TimeSpan.TicksPerSecond;

    /// <inheritdoc />
    public override long GetTimestamp() => Now.Ticks;

    /// <inheritdoc />
    public override DateTimeOffset GetUtcNow() => StartTime + Now;

    /// <summary>Schedules an action to run after a delay.</summary>
    public void Schedule(TimeSpan delay, Action action) =>
        _events.Enqueue(action, ((Now + delay).Ticks, _nextSequence++));

    /// <summary>Runs all events up to and including a time, and then sets the clock to that time.</summary>
    /// <exception cref="InvalidOperationException">Events keep scheduling others without any delay.</exception>
    public void RunUntil(TimeSpan end)
    {
        while (_events.TryPeek(out var action, out var due) && due.Ticks <= end.Ticks)
        {
            _events.Dequeue();
            _eventsAtThisInstant = due.Ticks == Now.Ticks ? _eventsAtThisInstant + 1 : 0;
            if (_eventsAtThisInstant > MaxEventsPerInstant)
            {
                throw new InvalidOperationException($"Livelock: virtual time does not advance beyond {Now}.");
            }

            Now = TimeSpan.FromTicks(due.Ticks);
            action();
        }

        Now = end;
    }
}
