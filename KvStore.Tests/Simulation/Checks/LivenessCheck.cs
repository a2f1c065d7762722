namespace KvStore.Tests.Simulation;

/// <summary>
/// Checks Availability as TigerBeetle's liveness mode does: while the nodes outside a healthy core have faults that
/// never end, writes must succeed. As long as faults come and go, the next fault or repair frees a cluster that is
/// stuck, and so hides the bug.
/// </summary>
internal sealed class LivenessCheck(World world, HealthyCore core)
{
    private const string ProbeKey = "probe";

    public static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(500);

    // One success could be luck, so writes must keep succeeding.
    private static readonly TimeSpan RequiredProgress = TimeSpan.FromSeconds(20);

    // The time in which the leader must become stable, and that in which the lost nodes must be removed.
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(120);

    private ulong _probeCount;

    /// <summary>Requires writes to succeed for a while, without a <see cref="WriteGap"/> that is too long.</summary>
    /// <returns>The longest time without a successful write, whatever its excuse.</returns>
    public TimeSpan RequireProgress()
    {
        var snapshots = new SnapshotProgress(world);
        var gap = new WriteGap(world, core);
        var deadline = world.Time.Now + Timeout;
        var lastSuccessAt = world.Time.Now;
        var longest = TimeSpan.Zero;
        TimeSpan? stableSince = null;

        // No repair ends a pause or an fsync that is in progress.
        var healthyAt = core.Nodes.Max(machine => machine.BusyUntil);
        while (stableSince is null || lastSuccessAt - stableSince < RequiredProgress)
        {
            var (hasSuccess, hasCommit) = Poll();
            var receivers = snapshots.GetReceivers(world.Leader);
            var outage = world.Time.Now - lastSuccessAt;
            longest = TimeSpans.Max(longest, outage);
            if (hasSuccess)
            {
                lastSuccessAt = world.Time.Now;
                stableSince = outage > gap.Bound + PollInterval ? lastSuccessAt : stableSince ?? lastSuccessAt;
                deadline += gap.SnapshotTime;
                gap = new WriteGap(world, core);
            }
            else
            {
                var isCoreHealthy = world.Time.Now > healthyAt && !core.NeedsLostVote;
                gap.Extend(PollInterval, isCoreHealthy, hasCommit, receivers);
            }

            if (gap.IsViolation)
            {
                Fail($"no write has succeeded for {outage.TotalSeconds} s");
            }

            if (world.Time.Now >= deadline + gap.SnapshotTime)
            {
                Fail($"for {Timeout.TotalSeconds} s writes did not keep succeeding");
            }
        }

        return longest;
    }

    /// <summary>Crashes the other nodes, and requires the core to finish any change and to remove them.</summary>
    public void RequireRemoval()
    {
        if (!core.Outside.Exists(world.IsMember))
        {
            return;
        }

        world.Trace("The nodes outside the core are lost, and the operator removes them");
        core.Outside.ForEach(machine => machine.Crash());
        world.Network.Heal();
        for (var elapsed = TimeSpan.Zero; core.Outside.Find(world.IsMember) is { } lost; elapsed += PollInterval)
        {
            if (elapsed >= Timeout)
            {
                Fail($"cannot remove {lost.Name} from {world.Oracle.CommittedConfig}");
            }

            if (core.HasLostStore)
            {
                world.Trace("The core has lost a store, so the other nodes return until it has recovered");
                world.Count("removal waits for the core");
                Simulation.HealAndConverge(world);
                core.Outside.ForEach(machine => machine.Crash());
            }
            else if (world.Leader is { } leader && !core.TryLowerUnreachableWriteQuorum(leader))
            {
                leader.Post(replica => world.RemoveMember(replica, lost));
            }

            world.Time.RunUntil(world.Time.Now + PollInterval);
        }

        world.Count("lost nodes removed");
    }

    private void Fail(string problem)
    {
        var leaders = string.Join(", ", world.Machines.Select(machine => machine.Replica?.Raft.LeaderId ?? "none"));
        world.Oracle.Fail($"Availability: {core} are a healthy quorum, but {problem}. The nodes follow {leaders}.");
    }

    // Runs for one interval, and returns whether a write succeeded in it, and whether an entry was committed.
    private (bool HasSuccess, bool HasCommit) Poll()
    {
        var successCount = world.Oracle.CommittedSuccessCount;
        var commitIndex = world.Oracle.CommitIndex;
        world.Machines.FindAll(machine => machine.IsLeader).ForEach(Probe);
        world.Time.RunUntil(world.Time.Now + PollInterval);
        return (world.Oracle.CommittedSuccessCount > successCount, world.Oracle.CommitIndex > commitIndex);
    }

    // The other clients may be waiting for a node outside the core.
    private void Probe(Machine leader)
    {
        core.TryLowerUnreachableWriteQuorum(leader);
        _probeCount++;
        var command = new SimulatedCommand(_probeCount, [(ProbeKey, KeyOperation.Put)]) { RequiresCommit = true };
        var knowledge = world.Oracle.CaptureClientKnowledge(command.Keys);
        leader.Propose(
            command.ToPendingCommand(), result => world.Oracle.OnWriteResult(leader, command, knowledge, result));
    }
}
