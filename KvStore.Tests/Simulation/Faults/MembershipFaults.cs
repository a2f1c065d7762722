using KvStore.Node.Replication;

namespace KvStore.Tests.Simulation;

/// <summary>Membership changes, and faults that are aimed at them. See <see cref="FaultKind.Inject"/>.</summary>
internal static class MembershipFaults
{
    private const int MaxAttempts = 8;

    /// <summary>Adds and removes nodes, one or several in quick succession.</summary>
    public static string Change(FaultContext fault)
    {
        var count = fault.Random.Pick(1, 1, 2, 4, 8);
        var addShare = fault.Random.Pick(0.1, 0.5, 0.5, 0.9);
        var maxIntervalMs = fault.Random.Pick(1, 500, 3_000);
        var delay = TimeSpan.Zero;
        for (var i = 0; i < count; i++)
        {
            var prefersAdding = fault.Random.NextDouble() < addShare;
            fault.World.Time.Schedule(delay, () => ChangeOne(fault, prefersAdding));
            delay += fault.Random.PickDuration(maxIntervalMs);
        }

        return count == 1 ? "the operator adds or removes a node" : $"the operator adds or removes {count} nodes";
    }

    // Most steps of a change take milliseconds, so faults at random times rarely hit them.
    public static string InterruptChanges(FaultContext fault)
    {
        var world = fault.World;
        var oneIn = fault.Random.Pick(2, 5);
        world.Oracle.MembersChanging += (leader, config) =>
        {
            if (!world.AreFaultsOver && fault.Random.OneIn(oneIn))
            {
                var delay = world.Network.MaxDelayMs * fault.Random.Pick(0, 0, 0.5, 1, 2);
                world.Time.Schedule(TimeSpan.FromMilliseconds(delay), () => Interrupt(fault, leader, config));
            }
        };
        return "nodes crash and the network splits during membership changes";
    }

    private static void Interrupt(FaultContext fault, Machine leader, ExpectedConfig config)
    {
        var world = fault.World;
        if (world.AreFaultsOver)
        {
            return;
        }

        world.Count("fault during membership change");
        var changing = config.Members.LastOrDefault(member => member.Role != MemberRole.Voter)?.NodeId ?? leader.Name;
        var victim = fault.Random.OneIn(3) ? world.GetMachine(changing) : leader;
        var effect = fault.Random.Next(4) switch
        {
            0 => MachineFaults.Crash(fault, victim),
            1 => NetworkFaults.Isolate(fault, victim),
            _ => NetworkFaults.Split(fault),
        };
        world.Trace($"During the change, {effect}");
    }

    private static void ChangeOne(FaultContext fault, bool prefersAdding)
    {
        var world = fault.World;
        if (world.AreFaultsOver || world.Oracle.CommitIndex == 0)
        {
            return;
        }

        var members = world.Machines.FindAll(world.IsMember);
        var others = world.Machines.Except(members).ToArray();
        if (world.HasDistantNodes && members.Count > 1 && fault.Random.OneIn(3))
        {
            ChangeRole(fault, PickMemberToRemove(fault, members));
        }
        else if (others.Length > 0 && (prefersAdding || members.Count == 1))
        {
            Add(fault, fault.Random.Pick<Machine>(others));
        }
        else
        {
            Remove(fault, PickMemberToRemove(fault, members));
        }
    }

    private static Machine PickMemberToRemove(FaultContext fault, List<Machine> members)
    {
        var candidates = fault.Random.Next(4) switch
        {
            0 => members.FindAll(machine => machine.IsLeader),
            1 => members.FindAll(machine => !machine.IsRunning || !machine.HasIntactStore),
            _ => members,
        };
        return fault.Random.Pick<Machine>([.. candidates.Count > 0 ? candidates : members]);
    }

    private static void Add(FaultContext fault, Machine machine)
    {
        machine.IsRetiring = false;

        // The cluster may not notice that a store is damaged, and would promote it beyond the fault budget.
        if (machine.IsDamaged || fault.Random.OneIn(3))
        {
            machine.Wipe();
        }

        if (fault.Random.OneIn(4))
        {
            fault.ScheduleRepair(machine.Start);
        }
        else
        {
            machine.Start();
        }

        var isReadReplica = fault.World.HasDistantNodes && fault.Random.OneIn(2);
        Request(
            fault, attempt: 1, replica => machine.IsDamaged || fault.World.AddMember(replica, machine, isReadReplica));
    }

    private static void ChangeRole(FaultContext fault, Machine machine)
    {
        var world = fault.World;
        if (!world.Oracle.CommittedConfig.IsReadReplica(machine.Name))
        {
            Request(
                fault, attempt: 1, replica => IsSafeToRemove(world, machine) && world.DemoteMember(replica, machine));
            return;
        }

        // The leader may not know that the store is harmed.
        Request(fault, attempt: 1, replica =>
            world.Oracle.PossibleConfigs.All(config => world.IsWithinFaultBudget(config.WithVoter(machine.Name)))
            && world.PromoteMember(replica, machine));
    }

    private static void Remove(FaultContext fault, Machine machine)
    {
        // A node that is down when it is removed may return soon, or only when all faults are over.
        machine.IsRetiring = fault.Random.OneIn(3);
        if (fault.Random.OneIn(4))
        {
            MachineFaults.Crash(fault, machine);
        }

        // Otherwise a chosen write quorum would soon forbid all further removals. The default one ignores this.
        if (fault.Random.OneIn(2) && fault.World.Leader is { Replica.Raft.LatestSettings.WriteQuorum: > 1 } leader)
        {
            leader.ChangeSettings(settings => settings with { WriteQuorum = 1 });
        }

        Request(fault, attempt: 1, replica => IsSafeToRemove(fault.World, machine)
            && fault.World.RemoveMember(replica, machine));
    }

    // The leader can refuse only for the faults that it knows of.
    private static bool IsSafeToRemove(World world, Machine machine) => world.Oracle.PossibleConfigs
        .Select(config => config.Without(machine.Name))
        .All(rest => rest.NewHalf.Length == 0
            || (world.IsWithinFaultBudget(rest)
                && ClockFaults.AreTolerated(world, rest.NewHalf.Length)
                && CanRebuildCopies(world, rest)));

    // A snapshot passes wrong data on to a store that no fault has harmed. It may be outvoted as the cluster shrinks,
    // and a cluster of two never rebuilds by itself.
    private static bool CanRebuildCopies(World world, ExpectedConfig config) =>
        config.NewHalf.Length > 2 || config.NewHalf.All(name => Divergences.ReadStrayRow(world.GetMachine(name)) == "");

    // Any node that takes itself for the leader may get the request. The operator repeats one that is refused.
    private static void Request(FaultContext fault, int attempt, Func<Replica, bool> send)
    {
        var world = fault.World;
        if (world.AreFaultsOver || attempt > MaxAttempts)
        {
            return;
        }

        var leaders = world.Machines.FindAll(machine => machine.IsLeader);
        if (leaders.Count == 0)
        {
            Retry();
            return;
        }

        leaders[fault.Random.Next(leaders.Count)].Post(replica =>
        {
            if (!world.AreFaultsOver && !send(replica))
            {
                Retry();
            }
        });

        void Retry() =>
            world.Time.Schedule(fault.Random.PickDuration(maxMs: 2_000), () => Request(fault, attempt + 1, send));
    }
}
