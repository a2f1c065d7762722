namespace KvStore.Tests.Simulation;

/// <summary>Copies a node's disk, stops the node some time later, and restarts it from that copy.</summary>
/// <remarks>
/// Raft assumes that a node remembers its votes and acknowledgements, and no node can tell that it has forgotten some.
/// The guarantees hold only if an election quorum of other nodes has committed everything that the node forgets (see
/// "Stale stores" in docs/replication.md). The copy must also know the current voters, or the node could be elected by
/// removed nodes. Otherwise this fault restarts the node from its current disk.
/// </remarks>
internal static class StaleDiskFault
{
    /// <summary>See <see cref="FaultKind.Inject"/>.</summary>
    public static string? Inject(FaultContext fault)
    {
        var machine = fault.Victim;
        if (!machine.IsRunning || machine.IsStoreDamaged || machine.StoreProblem is not null)
        {
            return null;
        }

        var copy = machine.CopyDisk();
        var copiedIndex = machine.Store!.State.AppliedIndex;
        var delay = fault.PickDuration();
        fault.World.Time.Schedule(delay, () => StopAndRollBack(fault, copy, copiedIndex));
        return $"the disk of {machine.Name} is copied, and {delay.TotalSeconds:0.0} s later the node is rolled back";
    }

    private static void StopAndRollBack(FaultContext fault, DiskCopy copy, long copiedIndex)
    {
        var world = fault.World;
        var machine = fault.Victim;

        // The log of a new store does not show what its predecessor has acknowledged. Nor does that of the empty
        // placeholder, with which a node runs while it cannot open its store.
        if (world.AreFaultsOver
            || machine is not { HasIntactStore: true, Replica.Raft: { } raft }
            || machine.Replica.Health.StoreState == StoreState.Placeholder)
        {
            return;
        }

        // A node that has no entry of its current term may still have voted in it.
        var last = raft.State.Log.LastPosition;
        var forgotten = last.Term == raft.Term ? last : new LogPosition(raft.Term, 1);
        var incarnation = machine.Incarnation;
        machine.Crash();
        fault.ScheduleRepair(() =>
        {
            if (machine.Incarnation == incarnation
                && !world.AreFaultsOver
                && copiedIndex >= world.Oracle.LastVoterChangeIndex
                && world.Oracle.PossibleConfigs.All(config => !config.IsJoint
                    && config.IsElectionQuorum(name => HasCommitted(world.GetMachine(name), forgotten)))
                && world.CanLoseStore(machine))
            {
                machine.RollBackDisk(copy);
            }

            machine.Start();
        });
    }

    /// <summary>Whether a node has committed an entry at or after a position, and has that entry on its disk.</summary>
    public static bool HasCommitted(Machine machine, LogPosition position) =>
        machine is { HasIntactStore: true, Replica.Raft: { CommitIndex: > 0, PersistedIndex: > 0 } raft }
        && !raft.Terms.PositionAt(Math.Min(raft.CommitIndex, raft.PersistedIndex)).IsOlderThan(position);
}
