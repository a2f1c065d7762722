namespace KvStore.Node.Execution;

/// <summary>Adaptive group commit: determines whether the leader's next batch waits for more writes.</summary>
/// <remarks>
/// <para>
/// Clients that wait for each other's fsyncs drift into many small batches, and each batch costs an fsync and messages
/// on every node. A batch that waits briefly for the clients that just received a reply collects nearly all of them,
/// which lowers latency for all. Without the wait, a write costs a follower 40% more CPU and the leader 10% more.
/// </para>
/// <para>
/// PostgreSQL's <c>commit_delay</c> and MySQL's <c>binlog_group_commit_sync_delay</c> are fixed delays. This delay
/// adapts to the number of concurrent writers, and a single writer never waits. The class has no clock or thread.
/// </para>
/// </remarks>
internal sealed class GroupCommit
{
    private const double Decay = 0.9; // The weight that a moving average keeps at each batch.
    private const double DelayToLatencyRatio = 0.5;
    private const double TargetWriterRatio = 0.9; // Below 1, so that stragglers do not delay a batch.
    private const int ShortfallsBeforeBackoff = 4;
    private const int MaxBackoffExponent = 6;

    private static readonly TimeSpan MinDelay = TimeSpan.FromMilliseconds(1); // The resolution of a thread's wait.
    private static readonly TimeSpan MaxDelay = TimeSpan.FromMilliseconds(8);

    private double _estimatedWriters;

    // Exponentially decaying sums over recent batches.
    private double _recentWrites;
    private double _recentElapsedSeconds;
    private double _recentDelaySeconds;

    private TimeSpan? _plannedAt;
    private (int Writes, TimeSpan Limit) _target;
    private bool _isDelaying;
    private int _shortfalls; // Consecutive batches that reached less than half of their target.
    private int _backoffBatches; // Upcoming batches that are proposed without a delay.
    private int _wakeThreshold;

    /// <summary>Returns whether the loop must be woken for a write that was just queued. Thread-safe.</summary>
    /// <param name="queued">The number of queued writes, including the new one.</param>
    public bool ShouldWakeLoop(int queued) => queued >= Volatile.Read(ref _wakeThreshold);

    /// <summary>Returns how much longer the queued writes should wait at most; zero to propose them now.</summary>
    /// <param name="queued">The number of queued writes.</param>
    /// <param name="inFlight">The number of writes without a result, including the queued ones.</param>
    /// <param name="now">The current monotonic time.</param>
    public TimeSpan GetDelay(int queued, int inFlight, TimeSpan now)
    {
        if (queued == 0)
        {
            return TimeSpan.Zero;
        }

        var (targetWrites, limit) = _isDelaying ? _target : PlanBatch(inFlight, now);
        var remaining = _plannedAt!.Value + limit - now;
        _isDelaying = queued < targetWrites && remaining > TimeSpan.Zero;
        Volatile.Write(ref _wakeThreshold, _isDelaying ? targetWrites : 0);
        if (_isDelaying)
        {
            return remaining;
        }

        RecordBatch(queued, now);
        return TimeSpan.Zero;
    }

    /// <summary>Ends the delay, if there is one, because the loop takes the queued writes anyway.</summary>
    public void CancelDelay()
    {
        if (_isDelaying)
        {
            _isDelaying = false;
            Volatile.Write(ref _wakeThreshold, 0);
        }
    }

    /// <summary>Plans a new batch, once its first write is queued.</summary>
    /// <param name="inFlight">The number of writes without a result, including the queued ones.</param>
    /// <param name="now">The current monotonic time.</param>
    /// <returns>The number of writes to wait for and the longest time to wait; zeros for no delay.</returns>
    public (int Writes, TimeSpan Limit) PlanBatch(int inFlight, TimeSpan now)
    {
        _estimatedWriters = Math.Max(inFlight, (_estimatedWriters * Decay) + (inFlight * (1 - Decay)));
        _recentElapsedSeconds = (_recentElapsedSeconds * Decay) + (now - (_plannedAt ?? now)).TotalSeconds;
        _plannedAt = now;
        _target = default;
        if (_backoffBatches > 0)
        {
            _backoffBatches--;
            return _target;
        }

        // Clients that just received a reply send their next write within a fraction of the write latency. Clients
        // that write on their own schedule do not, and a longer wait would only delay them.
        var latency = EstimateLatency();
        if (latency >= MinDelay)
        {
            var limitTicks = Math.Clamp((long)(latency.Ticks * DelayToLatencyRatio), MinDelay.Ticks, MaxDelay.Ticks);
            _target = ((int)Math.Round(_estimatedWriters * TargetWriterRatio), TimeSpan.FromTicks(limitTicks));
        }

        return _target;
    }

    /// <summary>Records the size of the batch that is being proposed, whether or not it was delayed.</summary>
    public void RecordBatch(int writes, TimeSpan now)
    {
        _recentWrites = (_recentWrites * Decay) + writes;
        _recentDelaySeconds = (_recentDelaySeconds * Decay) + (now - _plannedAt!.Value).TotalSeconds;
        if (_target.Writes == 0)
        {
            return;
        }

        if (writes < _target.Writes)
        {
            // Some writers have left. PlanBatch raises the estimate again if more writes are in flight.
            _estimatedWriters = writes;
        }

        _shortfalls = writes >= _target.Writes / 2 ? 0 : _shortfalls + 1;
        if (_shortfalls >= ShortfallsBeforeBackoff)
        {
            // Writers do not return within the delay, for example because a follower is remote. Back off exponentially.
            _backoffBatches = 1 << Math.Min(_shortfalls - ShortfallsBeforeBackoff, MaxBackoffExponent);
        }
    }

    // Little's law: latency is concurrency divided by throughput. The delay that this class adds is subtracted.
    private TimeSpan EstimateLatency()
    {
        if (_recentWrites <= 0)
        {
            return TimeSpan.Zero;
        }

        const double RecentBatches = 1 / (1 - Decay);
        var latencySeconds = _estimatedWriters * _recentElapsedSeconds / _recentWrites;
        return TimeSpan.FromSeconds(latencySeconds - (_recentDelaySeconds / RecentBatches));
    }
}
