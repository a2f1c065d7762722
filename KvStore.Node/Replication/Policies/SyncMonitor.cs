namespace KvStore.Node.Replication;

/// <summary>Measures how long this node's fsyncs take (Rule 13). Used only on the replication loop.</summary>
internal sealed class SyncMonitor
{
    private TimeSpan _periodStartedAt = -RaftTimeouts.FitnessInterval;
    private (int Count, double TotalMs, double TotalSquares) _period;
    private double _previousAverageMs = double.PositiveInfinity;
    private TimeSpan _sampleNeededAfter = TimeSpan.MinValue;

    /// <summary>The lower average of the last two periods, which ignores a single stall. Thread-safe.</summary>
    public double SyncMs { get => Volatile.Read(ref field); private set => Volatile.Write(ref field, value); }

    /// <summary>The latest fsync.</summary>
    public (double DurationMs, TimeSpan EndedAt) Latest { get; private set; }

    /// <summary>Whether a faster disk could keep this node from leading.</summary>
    public bool IsSlow => IsTooLong(SyncMs);

    /// <summary>Records an fsync that has just ended.</summary>
    public void Record(TimeSpan duration, TimeSpan now)
    {
        Latest = (duration.TotalMilliseconds, now);
        _period.TotalMs += duration.TotalMilliseconds;
        _period.TotalSquares += duration.TotalMilliseconds * duration.TotalMilliseconds;
        _period.Count++;
        var length = now - _periodStartedAt;
        if (length >= RaftTimeouts.FitnessInterval)
        {
            // On a throttled disk most fsyncs are fast, but most of the time passes in slow ones. So the second average
            // weights each fsync by its share of the period.
            var averageMs = Math.Max(_period.TotalMs / _period.Count, _period.TotalSquares / length.TotalMilliseconds);
            SyncMs = Math.Min(averageMs, _previousAverageMs);
            _previousAverageMs = averageMs;
            _periodStartedAt = now;
            _period = default;
        }
    }

    /// <summary>Asks for an fsync, unless one has ended since a time.</summary>
    public void RequestSampleAfter(TimeSpan time) => _sampleNeededAfter = time;

    /// <summary>
    /// Whether the node should sync although it has nothing to write. An idle node would otherwise never find out if
    /// a slow fsync was the last or the first of many. The slower the disk, the rarer, because each blocks the loop.
    /// </summary>
    public bool NeedsSample(TimeSpan now)
    {
        var interval = RaftTimeouts.FitnessInterval + TimeSpan.FromMilliseconds(LeadershipRule.Margin * SyncMs);
        return Latest.EndedAt < _sampleNeededAfter
            || (IsTooLong(Math.Max(SyncMs, Latest.DurationMs)) && now - Latest.EndedAt > interval);
    }

    private static bool IsTooLong(double ms) => LeadershipRule.IsClearlySlower(ms, 0, LeadershipRule.Margin - 1);
}
