namespace KvStore.DebugNode;

/// <summary>
/// A timer of a <see cref="BreakpointClock"/>: a real timer that is set again until that clock has caught up.
/// </summary>
internal sealed class BreakpointTimer : ITimer
{
    private static readonly TimeSpan Never = Timeout.InfiniteTimeSpan;

    private readonly Lock _gate = new();
    private readonly TimeProvider _clock;
    private readonly ITimer _realTimer;
    private long _setAt;
    private TimeSpan _dueTime = Never;
    private TimeSpan _period;

    public BreakpointTimer(Action callback, TimeProvider clock, TimeProvider realTime)
    {
        _clock = clock;
        _realTimer = realTime.CreateTimer(_ => InvokeIfDue(callback), null, Never, Never);
    }

    public bool Change(TimeSpan dueTime, TimeSpan period)
    {
        lock (_gate)
        {
            (_setAt, _dueTime, _period) = (_clock.GetTimestamp(), dueTime, period);
            return _realTimer.Change(dueTime, Never);
        }
    }

    public void Dispose() => _realTimer.Dispose();

    public ValueTask DisposeAsync() => _realTimer.DisposeAsync();

    private void InvokeIfDue(Action callback)
    {
        lock (_gate)
        {
            if (_dueTime == Never)
            {
                return;
            }

            if (_dueTime - _clock.GetElapsedTime(_setAt) is { Ticks: > 0 } remaining)
            {
                _realTimer.Change(new(Math.Max(remaining.Ticks, BreakpointClock.Resolution.Ticks)), Never);
                return;
            }

            Change(_period == TimeSpan.Zero ? Never : _period, _period);
        }

        callback();
    }
}
