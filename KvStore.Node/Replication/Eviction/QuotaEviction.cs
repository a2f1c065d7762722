namespace KvStore.Node.Replication;

/// <summary>
/// Decides how much is evicted because the disk or the quota is nearly full. Used only on the replication loop.
/// </summary>
/// <remarks>
/// An evicted key frees its space only with the next compaction, so evicting until the headroom returns would empty
/// the cache. Eviction therefore goes in steps of an eighth of the keys. The next step comes when writers have replaced
/// what the last has evicted, or when a write still does not fit after the time that a compaction needs. A step
/// doubles for each such time that a write has waited, as long as that write can also wait for the result.
/// </remarks>
internal sealed class QuotaEviction(DiskQuota quota)
{
    private const int StepDivisor = 8;

    // The first step comes while this fraction of the quota is left, unless that is much for the size of the cache.
    private const int QuotaMarginDivisor = 16;
    private const int CacheMarginDivisor = 4;

    // A cautious estimate, on top of the time to apply the deletions and to notice them.
    private const double CompactedBytesPerSecond = 32 << 20;

    private static readonly TimeSpan MinReclaimTime = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan DemandTimeout = TimeSpan.FromSeconds(1);

    private long _sizeBeforeStep;
    private TimeSpan _reclaimedAt;
    private TimeSpan? _lastDemandAt; // When a write last did not fit.
    private TimeSpan? _longestWait; // Of the writes that did not fit since the last check; null if there were none.

    private TimeSpan ReclaimTime =>
        MinReclaimTime + TimeSpan.FromSeconds(quota.Status.UsedBytes / CompactedBytesPerSecond);

    /// <summary>Returns whether a write that does not fit should wait for eviction, rather than be refused.</summary>
    /// <param name="neededBytes">The headroom that it needs.</param>
    /// <param name="waitTime">How long it has waited so far.</param>
    /// <param name="timeout">How long it may wait in all.</param>
    public bool TryHold(SizeLimit[] limits, long neededBytes, TimeSpan waitTime, TimeSpan timeout, TimeSpan now)
    {
        // A write that could never fit evicts nothing, as far as the sizes tell. They are only an upper bound, because
        // they are uncompressed, and include the keys without a TTL.
        var evictableBytes = limits.Sum(static limit => limit.CandidateCount > 0 ? limit.SizeBytes : 0);
        if (neededBytes >= quota.GetHeadroomBytes() + Math.Min(evictableBytes, quota.Status.UsedBytes))
        {
            return now < _reclaimedAt && neededBytes < quota.Status.LimitBytes;
        }

        _lastDemandAt = now;
        var countedWait = waitTime + ReclaimTime <= timeout ? waitTime : TimeSpan.Zero;
        _longestWait = TimeSpan.FromTicks(Math.Max(_longestWait?.Ticks ?? 0, countedWait.Ticks));
        return true;
    }

    /// <summary>Starts the next step if it is due.</summary>
    public void Check(SizeLimit[] limits, TimeSpan now)
    {
        var headroomBytes = quota.GetHeadroomBytes();
        var marginBytes = quota.Status.LimitBytes / QuotaMarginDivisor;
        var longestWait = _longestWait;
        _longestWait = null;
        var isShort = now - _lastDemandAt < DemandTimeout;
        if (!isShort && headroomBytes >= 2 * marginBytes)
        {
            Reset(limits);
        }
        else if (Array.Exists(limits, static limit => limit.OwedKeys > 0))
        {
            _reclaimedAt = now + ReclaimTime;
        }
        else if ((longestWait is not null || headroomBytes < marginBytes) && !quota.ShouldTransferLeadership)
        {
            StartStepIfDue(limits, longestWait, headroomBytes, now);
        }
    }

    /// <summary>Forgets the steps so far, because there is space, or because another node leads.</summary>
    public void Reset(SizeLimit[] limits)
    {
        _longestWait = null;
        _sizeBeforeStep = 0;
        Array.ForEach(limits, static limit => limit.OwedKeys = 0);
    }

    private void StartStepIfDue(SizeLimit[] limits, TimeSpan? longestWait, long headroomBytes, TimeSpan now)
    {
        var sizeBytes = limits.Sum(static limit => limit.SizeBytes);
        var isDue = longestWait is not null
            ? sizeBytes >= _sizeBeforeStep || now >= _reclaimedAt
            : sizeBytes >= _sizeBeforeStep
                && headroomBytes < limits.Sum(static limit => limit.EvictableBytes) / CacheMarginDivisor;
        if (!isDue)
        {
            return;
        }

        var doublings = Math.Round((longestWait ?? TimeSpan.Zero) / ReclaimTime);
        var divisor = (int)Math.Max(1, StepDivisor / Math.Pow(2, doublings));
        _sizeBeforeStep = sizeBytes;
        _reclaimedAt = now + ReclaimTime;
        Array.ForEach(limits, limit => limit.OwedKeys = (limit.CandidateCount + divisor - 1) / divisor);
    }
}
