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
    private volatile TaskCompletionSource? _resumed; // Null unless there is a pause.
    private volatile bool _includesReads;
    private double _expiresAtMs;
    private long _begunAt;
    private ITimer? _timer;
    private int _heldWriteCount;

    public bool IsActive => _resumed is not null;

    /// <summary>The number of writes that are waiting in <see cref="HoldWriteAsync"/>.</summary>
    public int HeldWriteCount => Volatile.Read(ref _heldWriteCount);

    private double NowMs => time.GetElapsedTime(_createdAt).TotalMilliseconds;

    /// <summary>Starts a pause. As in Redis, one in progress only ever becomes longer or stricter.</summary>
    public void Begin(long durationMs, bool includesReads)
    {
        lock (_lock)
        {
            _expiresAtMs = Math.Max(_expiresAtMs, NowMs + durationMs);
            _includesReads |= includesReads;
            _begunAt = time.GetTimestamp();
            _resumed ??= new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            _timer ??= time.CreateTimer(
                _ => ResumeIfExpired(), state: null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
            ResumeIfExpired();
        }
    }

    /// <summary>Lifts the pause, if there is one.</summary>
    public void Resume()
    {
        lock (_lock)
        {
            var resumed = _resumed;
            _resumed = null;
            _includesReads = false;
            _expiresAtMs = 0;
            _timer?.Dispose();
            _timer = null;
            resumed?.SetResult();
        }
    }

    /// <summary>Lifts the pause, unless it was requested after a timestamp.</summary>
    public void ResumeIfOlderThan(long timestamp)
    {
        lock (_lock)
        {
            if (_begunAt <= timestamp)
            {
                Resume();
            }
        }
    }

    /// <summary>Returns a task that completes when a request may execute.</summary>
    public Task WaitUntilResumedAsync(bool mayWrite) =>
        _resumed is { } resumed && (mayWrite || _includesReads) ? resumed.Task : Task.CompletedTask;

    /// <summary>Waits until there is no pause.</summary>
    /// <exception cref="OperationCanceledException">The token was canceled during the pause.</exception>
    public async Task HoldWriteAsync(CancellationToken cancellationToken)
    {
        Interlocked.Increment(ref _heldWriteCount);
        try
        {
            while (_resumed is { } resumed)
            {
                await resumed.Task.WaitAsync(cancellationToken);
            }
        }
        finally
        {
            Interlocked.Decrement(ref _heldWriteCount);
        }
    }

    private void ResumeIfExpired()
    {
        lock (_lock)
        {
            var delayMs = Math.Min(Math.Ceiling(_expiresAtMs - NowMs), MaxTimerDelay.TotalMilliseconds);
            if (delayMs > 0)
            {
                _timer!.Change(TimeSpan.FromMilliseconds(delayMs), Timeout.InfiniteTimeSpan);
            }
            else
            {
                Resume();
            }
        }
    }
}
