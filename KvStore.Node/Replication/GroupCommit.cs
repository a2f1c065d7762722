namespace KvStore.Node.Replication;

/// <summary>
/// Decides whether the leader's next batch waits for more writes. Clients that wait for one another's fsyncs drift into
/// many small batches, each with its fsyncs and messages on every node; one that waits a moment for the writers that
/// were just answered has nearly all of them, and all are answered sooner. (PostgreSQL's <c>commit_delay</c> and
/// MySQL's <c>binlog_group_commit_sync_delay</c> are fixed; here the delay follows the writers, and one writer never
/// waits.) Without it a follower takes 40 % more CPU for a write, and the leader 10 % more.
/// </summary>
/// <remarks>Counts and times come in, a goal goes out: no clock and no thread of its own.</remarks>
internal sealed class GroupCommit
{
    private static readonly TimeSpan LimitMax = TimeSpan.FromMilliseconds(8);
    private static readonly TimeSpan LimitMin = TimeSpan.FromMilliseconds(1); // A thread cannot wait for less.
    private const double Kept = 0.9; // Of an average, at each batch.
    private const double LatencyShare = 0.5;
    private const int ShortfallsBorne = 4;
    private const int DoublingsMax = 6; // Of the batches that do not wait then.

    private double _writers;
    private double _taken;
    private double _elapsed;
    private double _waited;
    private TimeSpan? _askedAt;
    private (int Writes, TimeSpan Limit) _goal;
    private bool _isWaiting;
    private int _shortfalls;
    private int _skipped;
    private int _wakeAt;

    /// <summary>Whether the loop must wake for a write that has just come; any thread.</summary>
    /// <param name="waiting">How many wait now.</param>
    public bool ShouldWakeLoop(int waiting) => waiting >= Volatile.Read(ref _wakeAt);

    /// <summary>How long the writes that wait now are left waiting at most; zero when the loop takes them.</summary>
    /// <param name="waiting">How many there are.</param>
    /// <param name="open">Writes that have arrived and are not answered, these among them.</param>
    /// <param name="now">The time, from any fixed instant.</param>
    public TimeSpan GetDelay(int waiting, int open, TimeSpan now)
    {
        if (waiting == 0)
        {
            return TimeSpan.Zero;
        }

        var (writes, limit) = _isWaiting ? _goal : PlanBatch(open, now);
        var left = _askedAt!.Value
            + (BugInjection.IsActive(InjectedBug.GroupCommitWaitsForAllClients) ? TimeSpan.FromDays(1) : limit) - now;
        _isWaiting = waiting < writes && left > TimeSpan.Zero;
        Volatile.Write(ref _wakeAt, _isWaiting ? writes : 0);
        if (_isWaiting)
        {
            return left;
        }

        RecordBatch(waiting, now);
        return TimeSpan.Zero;
    }

    /// <summary>There are writes to take.</summary>
    /// <param name="open">
    /// Writes that have arrived and are not answered, those that would be taken now among them.
    /// </param>
    /// <param name="now">The time, from any fixed instant.</param>
    /// <returns>How many to wait for, and how long at most.</returns>
    public (int Writes, TimeSpan Limit) PlanBatch(int open, TimeSpan now)
    {
        _writers = Math.Max(open, (_writers * Kept) + (open * (1 - Kept)));
        _elapsed = (_elapsed * Kept) + (now - (_askedAt ?? now)).TotalSeconds;
        _askedAt = now;
        _goal = default;
        if (_skipped > 0)
        {
            _skipped--;
            return _goal;
        }

        // By Little's law a write takes so long as it takes to take as many as are open. Writers that were just
        // answered are back in a part of that; those that come when they like, and would only be held up, are not.
        var batches = 1 / (1 - Kept);
        var latency = _taken > 0
            ? TimeSpan.FromSeconds((_writers * _elapsed / _taken) - (_waited / batches))
            : TimeSpan.Zero;
        if (latency >= LimitMin)
        {
            // All but a tenth: whoever comes late must not hold up the others.
            var limit = Math.Clamp((long)(latency.Ticks * LatencyShare), LimitMin.Ticks, LimitMax.Ticks);
            _goal = ((int)Math.Round(_writers * 0.9), TimeSpan.FromTicks(limit));
        }

        return _goal;
    }

    /// <summary>So many writes are taken, whether or not they have waited.</summary>
    public void RecordBatch(int writes, TimeSpan now)
    {
        _taken = (_taken * Kept) + writes;
        _waited = (_waited * Kept) + (now - _askedAt!.Value).TotalSeconds;
        if (_goal.Writes == 0)
        {
            return;
        }

        // Some have gone. Those whose writes are open count again the next time.
        _writers = writes < _goal.Writes ? writes : _writers;
        _shortfalls = writes >= _goal.Writes / 2 ? 0 : _shortfalls + 1;
        if (_shortfalls >= ShortfallsBorne)
        {
            // They do not come back that fast, such as when a follower is far away: try again after a while, a longer
            // one each time.
            _skipped = 1 << Math.Min(_shortfalls - ShortfallsBorne, DoublingsMax);
        }
    }
}
