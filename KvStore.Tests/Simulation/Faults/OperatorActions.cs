namespace KvStore.Tests.Simulation;

/// <summary>What an operator may do at any time. See <see cref="FaultKind.Inject"/>.</summary>
internal static class OperatorActions
{
    public static string PauseReplication(FaultContext fault)
    {
        var followerId = fault.PickMachine().Name;
        SetPaused(true);
        fault.ScheduleRepair(() => SetPaused(false));
        return $"the operator pauses replication to {followerId}";

        void SetPaused(bool isPaused) =>
            fault.World.Leader?.Post(replica => replica.RaftNode.SetReplicationPaused(followerId, isPaused));
    }

    public static string? ChangeWriteQuorumAndLag(FaultContext fault)
    {
        var voterCount = fault.World.Oracle.CommittedConfig.NewHalf.Length;
        if (fault.World.Leader is not { } leader || voterCount == 1)
        {
            return null;
        }

        var writeQuorum = fault.Random.Next(1, voterCount);
        var maxDelayMs = fault.Random.Pick(0, 300, 1_000);
        leader.ChangeSettings(settings => settings with
        {
            WriteQuorum = writeQuorum,
            IsWriteQuorumDefault = writeQuorum == voterCount / 2,
            MaxDelayMs = maxDelayMs,
        });
        return $"the operator sets the write quorum to {writeQuorum} and the lag to at most {maxDelayMs} ms";
    }

    public static string? ChangePreferredLeader(FaultContext fault)
    {
        var target = fault.PickMachine().Name;
        if (fault.World.Leader is not { } leader || leader.Name == target)
        {
            return null;
        }

        leader.ChangeSettings(settings => settings with { PreferredLeader = target });
        return $"the operator makes {target} the preferred leader";
    }
}
