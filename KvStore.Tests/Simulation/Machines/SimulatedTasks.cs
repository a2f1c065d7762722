namespace KvStore.Tests.Simulation;

/// <summary>
/// Runs a process's asynchronous code in virtual time. Its timers and continuations become events of the simulation,
/// and are dropped once the process is gone.
/// </summary>
/// <param name="isAlive">Whether the process still exists.</param>
internal sealed class SimulatedTasks(VirtualTime time, Func<bool> isAlive) : TimeProvider
{
    /// <inheritdoc />
    public override long TimestampFrequency => time.TimestampFrequency;

    /// <inheritdoc />
    public override long GetTimestamp() => time.GetTimestamp();

    /// <inheritdoc />
    public override DateTimeOffset GetUtcNow() => time.GetUtcNow();

    /// <summary>Runs an action after a delay. What it awaits continues in the simulation as well.</summary>
    public void Schedule(TimeSpan delay, Action action) => time.Schedule(delay, () =>
    {
        if (!isAlive())
        {
            return;
        }

        // A continuation runs inline only on the context that it captured, so with a new one each time, all are posted.
        var previous = SynchronizationContext.Current;
        SynchronizationContext.SetSynchronizationContext(new Context(this));
        try
        {
            action();
        }
        finally
        {
            SynchronizationContext.SetSynchronizationContext(previous);
        }
    });

    /// <summary>Creates a timer that fires once.</summary>
    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        var timer = new OneShotTimer();
        Schedule(dueTime, () =>
        {
            if (!timer.IsDisposed)
            {
                callback(state);
            }
        });
        return timer;
    }

    private sealed class Context(SimulatedTasks tasks) : SynchronizationContext
    {
        public override void Post(SendOrPostCallback d, object? state) => tasks.Schedule(TimeSpan.Zero, () => d(state));
    }

    private sealed class OneShotTimer : ITimer
    {
        public bool IsDisposed { get; private set; }

        public bool Change(TimeSpan dueTime, TimeSpan period) => throw new NotSupportedException();

        public void Dispose() => IsDisposed = true;

        public ValueTask DisposeAsync()
        {
            Dispose();
            return ValueTask.CompletedTask;
        }
    }
}
