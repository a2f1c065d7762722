namespace KvStore.Raft;

/// <summary>
/// Tracks the cluster time, against which keys expire (Rule 15). The cluster time advances with the monotonic clock,
/// so a jump of any node's wall clock does not affect it. The leader distributes it, and the next leader continues it.
/// If no node knows it, because all were restarted, it is initialized from the median of the wall clocks, less the
/// <see cref="UnixOffsetMs"/>.
/// </summary>
/// <remarks>Every <c>now</c> parameter is a reading of the monotonic clock.</remarks>
/// <param name="minTimeMs">The latest cluster time found on disk. The clock is never initialized below it.</param>
internal sealed class ClusterClock(long minTimeMs)
{
    /// <summary>Clock corrections may lengthen or shorten a TTL by at most 1%.</summary>
    public const double MaxSlewRate = 0.01;

    // Network delay explains a difference of up to this much between a new leader's time and the local estimate.
    // A larger difference means that the new leader has reinitialized the cluster time.
    private static readonly TimeSpan ResetThreshold = RaftState.ResponseTimeout;

    // A reading that is this close to the local estimate is recent, unless the estimate is just as far behind.
    private static readonly TimeSpan AgreementThreshold = TimeSpan.FromMilliseconds(500);

    private TimeSpan _adjustedAt;

    /// <summary>Whether this process has received the cluster time from a leader, or has set it as leader.</summary>
    public bool IsSynchronized { get; private set; }

    /// <summary>Whether it has done so in the current term, whose leader may have reinitialized the time.</summary>
    public bool IsSynchronizedInTerm { get; private set; }

    /// <summary>The cluster time minus the monotonic time.</summary>
    public TimeSpan Offset { get; private set; }

    /// <inheritdoc cref="RaftNode.UnixOffsetMs"/>
    public long UnixOffsetMs { get; set; }

    /// <summary>Whether <see cref="Slew"/> leaves the clock as it is.</summary>
    public bool IsSlewPaused { get; set; }

    /// <summary>Returns the cluster time in milliseconds.</summary>
    public long GetTimeMs(TimeSpan now) => (long)(now + Offset).TotalMilliseconds;

    /// <summary>Uses the local wall clock as the estimate until the clock is synchronized.</summary>
    public void ObserveWallClock(long wallClockMs, TimeSpan now)
    {
        if (!IsSynchronized)
        {
            SetTime(Math.Max(wallClockMs - UnixOffsetMs, minTimeMs), now);
        }
    }

    /// <summary>Allows the first reading from the new term's leader to reset the clock.</summary>
    public void OnNewTerm() => IsSynchronizedInTerm = false;

    /// <summary>
    /// Returns whether a reading of unknown age agrees with the local estimate, or advances a synchronized clock. Any
    /// other is likely to leave the clock behind by the reading's age.
    /// </summary>
    public bool IsPlausible(long leaderTimeMs, TimeSpan now)
    {
        var aheadBy = TimeSpan.FromMilliseconds(leaderTimeMs - GetTimeMs(now));
        return aheadBy >= -AgreementThreshold && (IsSynchronized || aheadBy <= AgreementThreshold);
    }

    /// <summary>
    /// Adjusts the clock to a reading from the leader. Network delay can only make a reading too early, so the clock
    /// jumps forward to a later reading but moves back no faster than the slew rate.
    /// </summary>
    public void ObserveLeaderTime(long leaderTimeMs, TimeSpan now)
    {
        var leaderOffset = TimeSpan.FromMilliseconds(leaderTimeMs) - now;
        var minOffset = Offset - GetMaxSlew(now);
        var isReset = !IsSynchronized
            || (!IsSynchronizedInTerm && (leaderOffset - minOffset).Duration() > ResetThreshold);
        Offset = isReset || leaderOffset > minOffset ? leaderOffset : minOffset;
        _adjustedAt = now;
        IsSynchronized = true;
        IsSynchronizedInTerm = true;
    }

    /// <summary>
    /// Sets the clock of a new leader to the median of the readings, ignoring wall clocks if any node knows the
    /// cluster time.
    /// </summary>
    /// <param name="readings">The readings of this node and of the peers that responded to its pre-vote.</param>
    /// <returns>Whether any reading was a cluster time.</returns>
    public bool InitializeAsLeader(IEnumerable<ClockReading> readings, TimeSpan now)
    {
        var all = readings.ToList();
        var clusterTimes = all.FindAll(reading => reading.IsClusterTime);
        var timeMs = clusterTimes.Count > 0
            ? UpperMedian(clusterTimes.Select(reading => reading.TimeMs))
            : LowerMedian(all.Select(reading => reading.TimeMs)) - UnixOffsetMs;
        SetTime(Math.Max(timeMs, minTimeMs), now);
        IsSynchronized = true;
        IsSynchronizedInTerm = true;
        return clusterTimes.Count > 0;
    }

    /// <summary>Moves a new leader's clock forward to a time that its predecessor has reached.</summary>
    public void AdvanceTo(long timeMs, TimeSpan now)
    {
        if (timeMs > GetTimeMs(now))
        {
            SetTime(timeMs, now);
        }
    }

    /// <summary>Corrects the leader's clock by a part of an error, no faster than the slew rate.</summary>
    /// <param name="error">How far the wall clocks are ahead.</param>
    public void Slew(TimeSpan error, TimeSpan now)
    {
        var maxSlew = IsSlewPaused ? TimeSpan.Zero : GetMaxSlew(now);
        Offset += TimeSpans.Min(TimeSpans.Max(error, -maxSlew), maxSlew);
        _adjustedAt = now;
    }

    // For wall clocks, of which a small cluster may have only two. Following one that is ahead would delete keys
    // early, whereas one that is behind only keeps them for longer.
    private static long LowerMedian(IEnumerable<long> values) => -UpperMedian(values.Select(value => -value));

    // For cluster times, which a message delay can only make too early.
    private static long UpperMedian(IEnumerable<long> values)
    {
        var sorted = values.Order().ToList();
        return sorted[sorted.Count / 2];
    }

    private TimeSpan GetMaxSlew(TimeSpan now) => (now - _adjustedAt) * MaxSlewRate;

    private void SetTime(long timeMs, TimeSpan now)
    {
        Offset = TimeSpan.FromMilliseconds(timeMs) - now;
        _adjustedAt = now;
    }
}
