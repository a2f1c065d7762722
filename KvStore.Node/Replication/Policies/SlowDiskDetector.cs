namespace KvStore.Node.Replication;

/// <summary>Decides whether this node's fsyncs are so slow that another node should be leader (Rule 13).</summary>
internal sealed class SlowDiskDetector
{
    private static readonly TimeSpan Threshold = TimeSpan.FromSeconds(1.5);

    // An idle node does not sync, so it would never find out that its disk has recovered.
    private static readonly TimeSpan MaxSampleAge = TimeSpan.FromSeconds(30);

    private TimeSpan _averageSyncTime; // An exponential moving average.
    private TimeSpan _lastSyncAt;

    public bool IsSlow => _averageSyncTime > Threshold;

    /// <summary>Records the duration of a step's fsync; null if the step had none.</summary>
    public void Record(TimeSpan? syncTime, TimeSpan now)
    {
        if (syncTime is { } sample)
        {
            _averageSyncTime += (sample - _averageSyncTime) / 4;
            _lastSyncAt = now;
        }
        else if (now - _lastSyncAt > MaxSampleAge)
        {
            _averageSyncTime = TimeSpan.Zero;
        }
    }

    /// <summary>Records the ingestion of a bulk write, which blocks the loop for two fsyncs.</summary>
    /// <remarks>A busy leader can spend more of its time in those than in the fsyncs of its log.</remarks>
    public void RecordIngestion(TimeSpan duration, TimeSpan now)
    {
        Record(duration / 2, now);
        Record(duration / 2, now);
    }
}
