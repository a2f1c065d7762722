namespace KvStore.Tests.Simulation;

/// <summary>Faults of the network. See <see cref="FaultKind.Inject"/>.</summary>
/// <remarks>The repair of a partition heals all links, including those that other faults have blocked.</remarks>
internal static class NetworkFaults
{
    public static string Isolate(FaultContext fault) => Isolate(fault, fault.Victim);

    public static string Isolate(FaultContext fault, Machine machine)
    {
        fault.World.Network.Isolate(machine.Name);
        fault.ScheduleRepair(fault.World.Network.Heal);
        return $"{machine.Name} is isolated";
    }

    public static string? BlockOneDirection(FaultContext fault)
    {
        var sender = fault.Victim;
        var others = fault.World.Members.FindAll(other => other != sender);
        if (others.Count == 0)
        {
            return null;
        }

        var receiver = others.Find(_ => fault.Random.OneIn(3)) ?? others[^1];
        fault.World.Network.BlockOneWay(sender.Name, receiver.Name);
        fault.ScheduleRepair(fault.World.Network.Heal);
        return $"{sender.Name} cannot reach {receiver.Name}";
    }

    // The old leader may end up on the minority side and keep acting as leader.
    public static string Split(FaultContext fault)
    {
        var network = fault.World.Network;
        var names = fault.World.Machines.ConvertAll(machine => machine.Name);
        var side = names.FindAll(_ => fault.Random.OneIn(2));
        foreach (var inside in side)
        {
            foreach (var outside in names.Except(side))
            {
                network.BlockOneWay(inside, outside);
                network.BlockOneWay(outside, inside);
            }
        }

        fault.ScheduleRepair(network.Heal);
        return $"the network splits into [{string.Join(", ", side)}] and [{string.Join(", ", names.Except(side))}]";
    }

    public static string LoseMessages(FaultContext fault)
    {
        fault.World.Network.LossRate = fault.Random.Pick(0.01, 0.1);
        return $"{fault.World.Network.LossRate:0%} of all messages are lost";
    }

    public static string DuplicateMessages(FaultContext fault)
    {
        fault.World.Network.DuplicationRate = fault.Random.Pick(0.01, 0.1);
        return $"{fault.World.Network.DuplicationRate:0%} of all messages arrive again, up to 15 s later";
    }
}
