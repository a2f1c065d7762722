namespace KvStore.Tests.Simulation;

/// <summary>The simulation's event queue, and a clock that jumps from one event to the next.</summary>
internal sealed class VirtualTime : TimeProvider
{
    private const int MaxEventsPerInstant = 10_000;

    private static readonly DateTimeOffset StartTime = DateTimeOffset.UnixEpoch.AddYears(50);
    private static readonly long StartMs = StartTime.ToUnixTimeMilliseconds();

    private readonly PriorityQueue<Event, DueTime> _events = new();
    private readonly List<Timer> _timers = [];
    private long _nextSequence;
    private int _eventsAtThisInstant;

    /// <summary>The time since the start of the simulation.</summary>
    public TimeSpan Now { get; private set; }

    /// <summary>The true time in Unix milliseconds.</summary>
    public long NowMs => StartMs + (Now.Ticks / TimeSpan.TicksPerMillisecond);

    /// <inheritdoc />
    public override long TimestampFrequency => TimeSpan.TicksPerSecond;

    /// <inheritdoc />
    public override long GetTimestamp() => Now.Ticks;

    /// <inheritdoc />
    public override DateTimeOffset GetUtcNow() => StartTime + Now;

    /// <summary>Schedules an action to run after a delay.</summary>
    public void Schedule(TimeSpan delay, Action action) =>
        _events.Enqueue(new Event(action), new DueTime((Now + delay).Ticks, _nextSequence++));

    /// <summary>Creates a timer that is not set.</summary>
    public Timer CreateTimer(Action action)
    {
        _timers.Add(new Timer(this, action));
        return _timers[^1];
    }

    /// <summary>Runs all events up to and including a time, and then sets the clock to that time.</summary>
    /// <exception cref="InvalidOperationException">Events keep scheduling others without any delay.</exception>
    public void RunUntil(TimeSpan end)
    {
        while (DequeueUpTo(end, out var dueTicks) is { } action)
        {
            _eventsAtThisInstant = dueTicks == Now.Ticks ? _eventsAtThisInstant + 1 : 0;
            if (_eventsAtThisInstant > MaxEventsPerInstant)
            {
                throw new InvalidOperationException(
                    $"Livelock: virtual time does not advance beyond {Now}, in {action.Target}.{action.Method.Name}.");
            }

            Now = TimeSpan.FromTicks(dueTicks);
            action();
        }

        Now = end;
    }

    // Returns null if the next event is due after the end.
    private Action? DequeueUpTo(TimeSpan end, out long dueTicks)
    {
        var due = _events.TryPeek(out _, out var firstDue) ? firstDue : DueTime.Never;
        Timer? firing = null;
        foreach (var timer in _timers)
        {
            if (timer.Due.CompareTo(due) < 0)
            {
                firing = timer;
                due = timer.Due;
            }
        }

        dueTicks = due.Ticks;
        if (dueTicks > end.Ticks)
        {
            return null;
        }

        firing?.Cancel();
        return firing?.Action ?? _events.Dequeue().Action;
    }

    /// <summary>The order of events. Simultaneous ones run in the order in which they were scheduled.</summary>
    internal readonly record struct DueTime(long Ticks, long Sequence) : IComparable<DueTime>
    {
        public static DueTime Never => new(long.MaxValue, long.MaxValue);

        public int CompareTo(DueTime other) =>
            Ticks == other.Ticks ? Sequence.CompareTo(other.Sequence) : Ticks.CompareTo(other.Ticks);
    }

    /// <summary>
    /// An event that is rescheduled far more often than it occurs, and would fill the queue with superseded copies.
    /// Every event checks every timer, so there should be few.
    /// </summary>
    internal sealed class Timer(VirtualTime time, Action action)
    {
        public Action Action => action;

        public DueTime Due { get; private set; } = DueTime.Never;

        /// <summary>Sets the timer to a time, unless it is set to fire by then anyway.</summary>
        public void FireBy(TimeSpan latest)
        {
            if (latest.Ticks < Due.Ticks)
            {
                Due = new DueTime(latest.Ticks, time._nextSequence++);
            }
        }

        public void Cancel() => Due = DueTime.Never;
    }

    // With a value type as its element, the queue gets code of its own, in which the comparisons are inlined.
    private readonly record struct Event(Action Action);
}
