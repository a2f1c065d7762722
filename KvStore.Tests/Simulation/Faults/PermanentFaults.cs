namespace KvStore.Tests.Simulation;

/// <summary>The faults of the nodes outside a <see cref="HealthyCore"/>, which no repair ends.</summary>
internal sealed class PermanentFaults(World world, FaultInjector injector)
{
    private readonly HashSet<(string From, string To)> _deadLinks = [];
    private readonly HashSet<string> _cutOff = []; // The nodes whose flapping network is down.
    private bool _isOver;

    /// <summary>Picks a core, and gives each other node the fault that the plan has for it.</summary>
    /// <returns>Null if there is no core.</returns>
    public HealthyCore? Start(SimulationPlan plan)
    {
        if (HealthyCore.Pick(world, new Random(plan.Seed)) is not { } core)
        {
            return null;
        }

        world.Trace($"The liveness phase starts with the core {core}");
        world.Count("liveness phase");

        // Two faults would otherwise outlast their repair: duplicates hide the loss of a leader or a link for up to
        // 15 s, and an fsync that is set to fail crashes a node of the core.
        world.Network.DuplicateFilter = (sender, receiver, message) => !HidesLoss(sender, receiver, message);
        core.Nodes.ForEach(machine => machine.Disk.FailNextSync(SyncOutcome.Succeeds));

        // The connections stay open, so only the missing messages reveal a dead link.
        world.Network.Filter = (from, to, _) => IsLinkUp(from, to);
        foreach (var planned in plan.Schedule.Where(fault => fault.Kind == Fault.Permanent))
        {
            // The numbers are consecutive, so each node keeps its fault when others are removed.
            if (core.Outside.ElementAtOrDefault(planned.Number % plan.MaxOutsideCount) is { } machine)
            {
                injector.Inject(planned, fault => Inject(fault, machine));
            }
        }

        return core;
    }

    /// <summary>Ends the faults. Nodes that are down stay so.</summary>
    public void End()
    {
        _isOver = true;
        world.Network.Filter = null;
        world.Network.DuplicateFilter = null;
        world.Machines.ForEach(machine => machine.SyncTime = null);
    }

    private string Inject(FaultContext fault, Machine machine)
    {
        var name = machine.Name;
        var others = world.Machines.Where(other => other != machine).Select(other => other.Name).ToList();
        var incoming = others.ConvertAll(other => (From: other, To: name));
        var outgoing = others.ConvertAll(other => (From: name, To: other));
        switch (fault.Random.Next(8))
        {
            case 0:
                machine.Crash();
                return $"{name} stays down";
            case 1:
                _deadLinks.UnionWith(incoming);
                return $"{name} can send, but never receives";
            case 2:
                _deadLinks.UnionWith(outgoing);
                return $"{name} can receive, but never sends";
            case 3:
                var dead = incoming.Concat(outgoing).Where(_ => fault.Random.OneIn(3)).ToList();
                _deadLinks.UnionWith(dead);
                return $"these links stay dead: {string.Join(", ", dead.Select(link => $"{link.From} to {link.To}"))}";
            case 4:
                var unreachable = others.FindAll(_ => fault.Random.OneIn(2));
                unreachable.ForEach(other => world.Network.BlockLink(name, other, isSilent: false));
                return $"{name} stays disconnected from [{string.Join(", ", unreachable)}]";
            case 5:
                Flap(fault, () => _cutOff.Add(name), () => _cutOff.Remove(name));
                return $"the network of {name} keeps failing and returning";
            case 6:
                Flap(fault, machine.Crash, machine.Start);
                return $"{name} keeps crashing and restarting";
            default:
                machine.SyncTime = TimeSpan.FromSeconds(fault.Random.Pick(2, 4, 8));
                return $"every fsync of {name} takes {machine.SyncTime.Value.TotalSeconds} s from now on";
        }
    }

    private void Flap(FaultContext fault, Action fail, Action recover)
    {
        var maxMs = fault.Random.Pick(1_000, 5_000, 15_000);
        Alternate(fail, recover);

        void Alternate(Action now, Action next)
        {
            if (!_isOver)
            {
                now();
                world.Time.Schedule(fault.Random.PickDuration(maxMs), () => Alternate(next, now));
            }
        }
    }

    private bool IsLinkUp(string from, string to) =>
        !_deadLinks.Contains((from, to)) && !_cutOff.Contains(from) && !_cutOff.Contains(to);

    // Whether a duplicate would make its receiver believe in a node, a link or a leader that is gone.
    private bool HidesLoss(Machine sender, Machine receiver, Message message)
    {
        var isFromFormerLeader = !sender.IsLeader
            && message is AppendEntries or KvStore.Raft.Probe or InstallSnapshot { RequesterPosition: null }
            && message.Term >= receiver.Replica?.Raft.Term;
        var isLinkUp = IsLinkUp(sender.Name, receiver.Name) && IsLinkUp(receiver.Name, sender.Name);
        return isFromFormerLeader || !sender.IsRunning || sender.IsPaused || !isLinkUp;
    }
}
