namespace KvStore.Raft;

/// <summary>
/// Keeps a leader's time in line with the voters' wall clocks (Rule 15). One wrong clock is a fault, but what a
/// majority sees is the truth. The cluster time slews towards it, and an error that would take too long is reported
/// to the driver, which logs a new <see cref="RaftNode.UnixOffsetMs"/>.
/// </summary>
internal sealed class WallClockSurvey(RaftState state, LeaderState leader)
{
    // A smaller error is slewed away within a minute. A step changes what EXPIRETIME returns, so it should be rare.
    private const long MinStepMs = 500;

    private long? _measuredOffsetMs;

    /// <inheritdoc cref="RaftStatus.WantedUnixOffsetMs"/>
    public long? WantedUnixOffsetMs =>
        _measuredOffsetMs - state.Clock.UnixOffsetMs is > MinStepMs or < -MinStepMs ? _measuredOffsetMs : null;

    /// <summary>Compares the clocks, and slews the cluster time.</summary>
    public void Run()
    {
        // Until its first commit, the leader's time may yet catch up with its predecessor's.
        var errorMs = MeasureErrorMs();
        _measuredOffsetMs = leader.HasCommittedInTerm ? state.Clock.UnixOffsetMs + errorMs : null;
        state.Clock.Slew(TimeSpan.FromMilliseconds(errorMs), state.Now);
    }

    // Returns by how much the clocks of a majority are at least ahead, or else, as a negative number, at least behind.
    // Errors of -1 h, 0 and 0 give 0, and errors of 0, 8 h and 9 h give 8 h. A voter that is silent reports no error.
    private long MeasureErrorMs()
    {
        var nowMs = (long)state.Now.TotalMilliseconds;
        var unixMs = state.Clock.GetTimeMs(state.Now) + state.Clock.UnixOffsetMs;
        var errorsMs = leader.Followers
            .Where(follower => follower.Peer.Role.IsVoting)
            .Select(follower => state.IsActive(follower.Peer) ? follower.WallClock?.GetErrorMs(unixMs - nowMs) ?? 0 : 0)
            .Append(state.WallClockMs - unixMs)
            .Order()
            .ToList();
        var majority = (errorsMs.Count / 2) + 1;
        return Math.Clamp(0, errorsMs[^majority], errorsMs[majority - 1]);
    }
}
