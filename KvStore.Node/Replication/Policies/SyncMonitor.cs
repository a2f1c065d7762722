namespace KvStore.Node.Replication;

/// <summary>Measures how long this node's fsyncs take (Rule 13). Used only on the replication loop.</summary>
internal sealed class SyncMonitor
{
    private (TimeSpan StartedAt, double TotalMs, int Count) _period = (-RaftTimeouts.FitnessInterval, 0, 0);
    private double _previousAverageMs = double.PositiveInfinity;
    private TimeSpan _sampleNeededAfter = TimeSpan.MinValue;

    /// <summary>The lower average of the last two periods, so that a single stall does not count.</summary>
    public double SyncMs { get; private set; }

    /// <summary>The latest fsync.</summary>
    public (double DurationMs, TimeSpan EndedAt) Latest { get; private set; }

    /// <summary>Whether a faster disk could keep this node from leading.</summary>
    public bool IsSlow => LeadershipRule.IsClearlySlower(SyncMs, fastMs: 0, LeadershipRule.Margin - 1);

    private TimeSpan SyncTime => TimeSpan.FromMilliseconds(SyncMs);

    /// <summary>Records an fsync that has just ended.</summary>
    public void Record(TimeSpan duration, TimeSpan now)
    {
        Latest = (duration.TotalMilliseconds, now);
        _period.TotalMs += duration.TotalMilliseconds;
        _period.Count++;
        if (now - _period.StartedAt >= RaftTimeouts.FitnessInterval)
        {
            var averageMs = _period.TotalMs / _period.Count;
            SyncMs = Math.Min(averageMs, _previousAverageMs);
            _previousAverageMs = averageMs;
            _period = (now, TotalMs: 0, Count: 0);
        }
    }

    /// <summary>Asks for an fsync, unless one has ended since a time.</summary>
    public void RequestSampleAfter(TimeSpan time) => _sampleNeededAfter = time;

    /// <summary>
    /// Whether the node should sync although it has nothing to write. An idle node would otherwise never find out that
    /// its disk has recovered. The slower the disk, the rarer that is, because each fsync blocks the loop.
    /// </summary>
    public bool NeedsSample(TimeSpan now) => Latest.EndedAt < _sampleNeededAfter
        || (IsSlow && now - Latest.EndedAt > RaftTimeouts.FitnessInterval + (LeadershipRule.Margin * SyncTime));
}
