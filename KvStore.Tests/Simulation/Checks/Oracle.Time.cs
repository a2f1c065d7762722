namespace KvStore.Tests.Simulation;

// Checks the cluster time, and the Unix time that the nodes derive from it (Rule 15).
internal sealed partial class Oracle
{
    // The pre-vote response from which a new leader learns the cluster time can be delayed for almost this long.
    private const long MaxClockErrorMs = 4_500;

    // The largest error that is slewed and not logged, plus the round trip with which the leader reads a clock.
    private const long MaxSettledErrorMs = 1_500;

    private readonly SortedSet<long> _initializedInTerms = [0];
    private long _inheritedLagMs;
    private long _unloggedStepMs;

    /// <summary>The latest cluster time that a linearizable read has shown to a client, and in which term.</summary>
    public (long Term, long TimeMs) ReportedTime { get; private set; }

    /// <summary>Records that a new leader has set the time by the wall clocks, because no node knew it.</summary>
    public void OnClusterTimeInitialized(Machine leader)
    {
        var raft = leader.Replica!.Raft;
        _initializedInTerms.Add(raft.Term);
        if (world.HasClockSteps)
        {
            // A step that is not in the log cannot be told from time that has passed while all nodes were down.
            // The leader has read the clocks in its pre-vote, which may have been before the latest step.
            var offsetMs = raft.State.Clock.UnixOffsetMs;
            var stepsMs = world.ReplacedClockSteps
                .Where(replaced => world.Time.NowMs - replaced.UntilMs <= MaxClockErrorMs)
                .Select(replaced => replaced.Step)
                .Concat(world.Machines.Select(machine => machine.WallClockStep))
                .Select(step => (long)step.TotalMilliseconds);
            _unloggedStepMs = Math.Max(_unloggedStepMs, stepsMs.Max(stepMs => Math.Abs(stepMs - offsetMs)));
        }
    }

    /// <summary>Checks that a linearizable read is not behind one that had finished, under whichever leader.</summary>
    /// <param name="machine">The node that has responded.</param>
    /// <param name="before">The <see cref="ReportedTime"/> when the read arrived.</param>
    /// <param name="term">The term of the leader that has confirmed the read.</param>
    /// <param name="readAtMs">The cluster time of the read.</param>
    /// <param name="reportedMs">How much of that time its result shows to have passed.</param>
    public void OnTimeRead(Machine machine, (long Term, long TimeMs) before, long term, long readAtMs, long reportedMs)
    {
        if (GetTimeline(before.Term) == GetTimeline(term) && readAtMs < before.TimeMs)
        {
            Fail($"Linearizability: a read in term {term} is at the time {readAtMs}, "
                + $"but a client had seen {before.TimeMs} in term {before.Term}.");
        }

        // The node may have read its clock after an fsync that has yet to end in virtual time.
        world.Time.Schedule(machine.RemainingSyncTime, () =>
        {
            if ((GetTimeline(term), reportedMs).CompareTo((GetTimeline(ReportedTime.Term), ReportedTime.TimeMs)) > 0)
            {
                ReportedTime = (term, reportedMs);
            }
        });
    }

    /// <summary>Returns null if the leader has the Unix time of a majority's wall clocks, or none agrees.</summary>
    public string? FindWrongUnixTime()
    {
        if (world.Leader?.Replica is not { Raft.Format: >= FormatVersions.ClockSteps } leader)
        {
            return null;
        }

        var clocks = leader.Raft.Members
            .Where(member => member.Role.IsVoting)
            .Select(member => world.GetMachine(member.NodeId))
            .Select(machine => (long)(machine.WallClockStep + machine.WallClockSkew).TotalMilliseconds)
            .ToList();
        var majority = clocks.GroupBy(offsetMs => offsetMs).FirstOrDefault(equal => equal.Count() > clocks.Count / 2);
        var errorMs = leader.Clock.UnixNowMs - world.Time.NowMs - majority?.Key;
        return errorMs is > MaxSettledErrorMs or < -MaxSettledErrorMs ? $"the Unix time is off by {errorMs} ms" : null;
    }

    // The leaders continue one clock, until all nodes have forgotten it.
    private long GetTimeline(long term) => _initializedInTerms.GetViewBetween(0, term).Max;

    // The cluster time must be close to the true time, whatever the wall clocks do. A follower may be further behind,
    // after a delayed message and until the next one arrives. The cluster time advances with the leader's monotonic
    // clock, so it inherits that clock's drift.
    private void CheckClock(Machine machine)
    {
        var errorMs = machine.Replica!.NowMs - world.Time.NowMs;
        var offsetMs = world.HasClockSteps ? 0 : Math.Abs(machine.Replica.Clock.Steps.OffsetMs);
        if (Math.Abs(errorMs) <= MaxClockErrorMs && offsetMs <= MaxClockErrorMs)
        {
            return;
        }

        var driftMs = world.Machines.Sum(other => other.TotalDriftError.TotalMilliseconds);
        var maxErrorMs = MaxClockErrorMs + driftMs + _unloggedStepMs;
        if (machine.IsLeader && errorMs < -maxErrorMs - _inheritedLagMs)
        {
            _inheritedLagMs = Math.Max(_inheritedLagMs, GetLagOfBestFollowerClockMs());
        }

        var maxAhead = world.Machines.Max(other => other.TimeAheadOnDisk) + machine.RemainingSyncTime;
        var isWrong = errorMs > maxErrorMs + maxAhead.TotalMilliseconds
            || (machine.IsLeader && errorMs < -maxErrorMs - _inheritedLagMs);
        if (isWrong && machine.Replica.Raft.State.Clock.IsSynchronized && _restoredIndex == 0)
        {
            Fail($"Expiration Accuracy: the cluster time on {machine.Name} is off by {errorMs} ms.");
        }

        // At most one wall clock is wrong, so a logged step can only make up for the error of the cluster time.
        if (offsetMs > maxErrorMs + _inheritedLagMs + maxAhead.TotalMilliseconds && _restoredIndex == 0)
        {
            Fail($"Expiration Accuracy: a minority of the wall clocks has moved the Unix time by {offsetMs} ms.");
        }
    }

    // If every node that knows the cluster time has received it late, a new leader inherits that delay (Rule 15).
    private long GetLagOfBestFollowerClockMs() => world.Members
        .Where(machine => machine is { IsLeader: false, Replica.Raft.State.Clock.IsSynchronized: true })
        .Min(machine => (long?)(world.Time.NowMs - machine.Replica!.NowMs)) ?? 0;
}
