namespace KvStore.Tests.Simulation;

/// <summary>A time in which no write succeeds, and how much of it the Availability guarantee does not cover.</summary>
internal sealed class WriteGap(World world)
{
    // The guarantee does not cover the latency of a failover's messages, which can include a fetch and a split vote.
    private const int MaxFailoverRoundTrips = 10;

    // Nor does it cover the fsyncs in which a leader finds its disk too slow, and hands over (Rule 13).
    private const int MaxSlowLeaderSyncs = 4;

    private static readonly TimeSpan MaxOutage = TimeSpan.FromSeconds(10);

    // How long a leader with a lossy link may lead on before it makes way (Rule 13): until its followers' reports have
    // expired, the delay of a poor quorum, and a failed transfer. Each of the three ends at a heartbeat.
    private readonly TimeSpan _maxFlappingTime = world.Options.Timeouts.Yield
        + TimeSpans.Max(world.Options.WriteTimeout, 2 * world.Options.Timeouts.Yield)
        + TimeSpan.FromSeconds(4);

    private readonly long? _firstTerm = world.Leader?.Replica!.Raft.Term;
    private TimeSpan _length;
    private TimeSpan _outage; // The part of the length that has no excuse.
    private TimeSpan _flappingTime; // The part of the outage before the leader's last return.
    private TimeSpan _slowLeaderTime;

    /// <summary>Whether the gap would violate the guarantee if it had no excuse.</summary>
    public bool IsLong => _length >= MaxOutage;

    /// <summary>Whether the gap, which has just ended, violates the guarantee.</summary>
    public bool IsViolation
    {
        get
        {
            var roundTrips = world.Leader?.Replica!.Raft.Term == _firstTerm ? 0 : MaxFailoverRoundTrips;
            var latency = TimeSpan.FromMilliseconds(roundTrips * 2 * world.Network.MaxDelayMs);
            return _outage - _flappingTime >= MaxOutage + latency;
        }
    }

    /// <summary>Notes that a node is back after a pause or a failure of its network.</summary>
    /// <remarks>A leader that returns before an election restarts the timeouts of its followers.</remarks>
    public void OnReturn(Machine machine, TimeSpan absence)
    {
        if (machine == world.Leader && absence < world.Options.Timeouts.Election + RaftTimeouts.Heartbeat)
        {
            _flappingTime = TimeSpans.Min(_outage, _maxFlappingTime);
            _slowLeaderTime = TimeSpan.Zero; // A slow leader has done none of its fsyncs while it was paused.
        }
    }

    /// <summary>Adds an interval in which no write has succeeded.</summary>
    /// <param name="isQuorumBlocked">Whether a quorum node was in an earlier pause or fsync, or had no vote.</param>
    /// <param name="isExcused">Whether the quorum had to wait for a snapshot or a large write.</param>
    public void Extend(TimeSpan interval, bool isQuorumBlocked, bool isExcused)
    {
        _length += interval;
        if (isQuorumBlocked)
        {
            return; // A slow leader cannot tell yet that another node would be faster.
        }

        var maxSlowLeaderTime = MaxSlowLeaderSyncs * world.Options.Timeouts.Yield; // A longer fsync counts as a hang.
        if (world.Leader?.SyncTime is { } syncTime
            && _slowLeaderTime < MaxSlowLeaderSyncs * syncTime
            && _slowLeaderTime < maxSlowLeaderTime)
        {
            _slowLeaderTime += interval;
        }
        else if (!isExcused)
        {
            _outage += interval;
        }
    }
}
