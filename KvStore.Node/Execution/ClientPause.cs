namespace KvStore.Node.Execution;

/// <summary>
/// The state of <c>CLIENT PAUSE</c> on this node. A request waits before it is executed, so the replication loop never
/// does. Thread-safe.
/// </summary>
internal sealed class ClientPause(TimeProvider time)
{
    // A timer cannot wait much longer, so it is set again.
    private static readonly TimeSpan MaxTimerDelay = TimeSpan.FromDays(1);

    private readonly Lock _lock = new();
    private readonly long _createdAt = time.GetTimestamp();
    private volatile TaskCompletionSource? _ended; // Null unless there is a pause.
    private volatile bool _includesReads;
    private double _endsAtMs;
    private ITimer? _timer;

    public bool IsActive => _ended is not null;

    private double NowMs => time.GetElapsedTime(_createdAt).TotalMilliseconds;

    /// <summary>Starts a pause. As in Redis, one in progress only ever becomes longer or stricter.</summary>
    public void Begin(long durationMs, bool includesReads)
    {
        lock (_lock)
        {
            _endsAtMs = Math.Max(_endsAtMs, NowMs + durationMs);
            _includesReads |= includesReads;
            _ended ??= new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            _timer ??= time.CreateTimer(_ => EndIfDue(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
            EndIfDue();
        }
    }

    /// <summary>Ends the pause, if there is one.</summary>
    public void End()
    {
        lock (_lock)
        {
            var ended = _ended;
            _ended = null;
            _includesReads = false;
            _endsAtMs = 0;
            _timer?.Dispose();
            _timer = null;
            ended?.SetResult();
        }
    }

    /// <summary>Returns a task that completes when a request may execute.</summary>
    public Task WaitAsync(bool mayWrite) =>
        _ended is { } ended && (mayWrite || _includesReads) ? ended.Task : Task.CompletedTask;

    private void EndIfDue()
    {
        lock (_lock)
        {
            var delayMs = Math.Min(Math.Ceiling(_endsAtMs - NowMs), MaxTimerDelay.TotalMilliseconds);
            if (delayMs > 0)
            {
                _timer!.Change(TimeSpan.FromMilliseconds(delayMs), Timeout.InfiniteTimeSpan);
            }
            else
            {
                End();
            }
        }
    }
}
