namespace KvStore.Tests.Simulation;

/// <summary>
/// Checks Availability as TigerBeetle's liveness mode does: it heals one election quorum, the core, gives the other
/// nodes faults that never end, and requires writes to succeed. While faults come and go, the next fault or repair
/// frees a cluster that is stuck, and so hides the bug.
/// </summary>
internal sealed class LivenessPhase(World world, FaultInjector faults)
{
    private const string ProbeKey = "probe";

    // Writes from before the last success may have outrun a follower's first snapshot (Rule 12).
    private const int MaxSnapshotsPerNode = 2;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(500);

    // One success could be luck, so writes must keep succeeding.
    private static readonly TimeSpan RequiredProgress = TimeSpan.FromSeconds(20);

    // Bounds each step of the phase, apart from the time in which writes wait for a snapshot that advances.
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(120);

    private readonly SnapshotProgress _snapshots = new(world);
    private readonly HashSet<(string Receiver, long? LastIndex)> _snapshotsSinceSuccess = [];
    private readonly HashSet<(string From, string To)> _deadLinks = [];
    private readonly Dictionary<string, TimeSpan> _cutOffSince = []; // For the nodes whose flapping network is down.
    private WriteGap _gap = new(world);
    private ulong _probeCount;
    private bool _isOver;

    /// <summary>The longest time without a successful write, whatever its excuse; null if none was required.</summary>
    public TimeSpan? LongestOutage { get; private set; }

    /// <summary>Runs the phase, and ends its faults. Call it when all other faults have been repaired.</summary>
    public void Run(SimulationPlan plan)
    {
        if (Start(plan) is not [_, ..] outside)
        {
            return;
        }

        RequireProgress(outside);
        End();
        if (world.HasChangedMembers && ClockFaults.AreTolerated(world, world.Members.Except(outside).Count()))
        {
            RemoveAsLost(outside);
        }
    }

    /// <summary>Picks the core, and injects the faults of the other nodes.</summary>
    /// <returns>The members that are not in the core.</returns>
    public List<Machine> Start(SimulationPlan plan)
    {
        if (!WaitForIntactQuorum())
        {
            return []; // The convergence check reports what is wrong.
        }

        var outside = PickOutsideNodes(new Random(plan.Seed));
        if (outside.Count == 0)
        {
            return []; // The cluster has become too small.
        }

        world.Trace($"The liveness phase starts with the core {DescribeCore(outside)}");
        world.Count("liveness phase");

        // Two faults would otherwise outlast their repair: duplicates hide the loss of a leader or a link for up to
        // 15 s, and an fsync that is set to fail crashes a node of the core.
        world.Network.DuplicateFilter = (sender, receiver, message) => !HidesLoss(sender, receiver, message);
        world.Members.Except(outside).ToList().ForEach(machine => machine.Disk.FailNextSync(SyncOutcome.Succeeds));

        foreach (var paused in outside.Where(machine => machine.IsPaused))
        {
            var absence = paused.BusyUntil - world.Time.Now;
            world.Time.Schedule(absence, () => _gap.OnReturn(paused, absence));
        }

        // The connections stay open, so only the missing messages reveal a dead link.
        world.Network.Filter = (from, to, _) => IsLinkUp(from, to);
        foreach (var planned in plan.Schedule.Where(fault => fault.Kind == Fault.Permanent))
        {
            // The numbers are consecutive, so each node keeps its fault when others are removed.
            if (outside.ElementAtOrDefault(planned.Number % plan.MaxOutsideCount) is { } machine)
            {
                faults.Inject(planned, fault => InjectPermanentFault(fault, machine));
            }
        }

        return outside;
    }

    /// <summary>Ends the faults. Nodes that are down stay so.</summary>
    public void End()
    {
        _isOver = true;
        world.Network.Filter = null;
        world.Network.DuplicateFilter = null;
        world.Machines.ForEach(machine => machine.SyncTime = null);
    }

    /// <summary>Requires writes to succeed for a while, without a gap that exceeds the guarantee.</summary>
    /// <param name="outside">The members that are not in the core.</param>
    public void RequireProgress(List<Machine> outside)
    {
        var lastProgressAt = world.Time.Now;
        var startedAt = lastProgressAt;
        var deadline = startedAt + Timeout;
        TimeSpan? progressSince = null;
        _gap = new WriteGap(world);

        // No repair ends a pause or an fsync that is in progress.
        var healthyAt = world.Members.Except(outside).Max(machine => machine.BusyUntil);
        while (progressSince is null || lastProgressAt - progressSince < RequiredProgress)
        {
            var (hasSuccess, hasCommit) = Poll();
            if (hasSuccess)
            {
                _snapshotsSinceSuccess.Clear();
            }

            var awaitsSnapshot = GetAwaitedReceivers(outside).FindAll(TryAllowSnapshot).Count > 0;
            if (awaitsSnapshot && !hasSuccess)
            {
                deadline += PollInterval;
            }

            var isOverdue = world.Time.Now >= deadline;
            LongestOutage = TimeSpans.Max(LongestOutage ?? TimeSpan.Zero, world.Time.Now - lastProgressAt);

            // A gap is reported when it ends, so that the failure states its length.
            if (isOverdue || (hasSuccess && _gap.IsViolation))
            {
                var leaders = world.Machines.Select(machine => machine.Replica?.Raft.LeaderId ?? "none");
                var problem = isOverdue
                    ? $"for {(deadline - startedAt).TotalSeconds} s writes did not keep succeeding"
                    : $"no write succeeded for {(world.Time.Now - lastProgressAt).TotalSeconds} s";
                world.Oracle.Fail($"Availability: {DescribeCore(outside)} are a healthy quorum, but {problem}. "
                    + $"The nodes follow {string.Join(", ", leaders)}.");
            }

            if (hasSuccess)
            {
                lastProgressAt = world.Time.Now;
                if (progressSince is null || _gap.IsLong)
                {
                    progressSince = lastProgressAt;
                }

                _gap = new WriteGap(world);
            }
            else
            {
                // Other writes can have to wait for a large one, for as long as its fragments advance (Rule 18).
                var awaitsLargeWrite = hasCommit && world.Leader?.Replica!.IsPausedForLargeWrite == true;
                var isQuorumBlocked = world.Time.Now <= healthyAt || NeedsLostVote(outside);
                _gap.Extend(PollInterval, isQuorumBlocked, isExcused: awaitsSnapshot || awaitsLargeWrite);
            }
        }
    }

    /// <summary>Returns the core's voters whose snapshots advance, if the rest is too small for W or S.</summary>
    /// <remarks>
    /// Whenever a flapping node helps to commit, the log can move on by more than is retained for a follower that is
    /// receiving a snapshot (Rule 12). That follower then needs another one, and cannot replace the flapping node.
    /// </remarks>
    public List<Peer> GetAwaitedReceivers(List<Machine> outside)
    {
        if (world.Leader is not { } leader)
        {
            return [];
        }

        var awaited = GetAwaitedFollowers(leader, outside, peer => peer.SnapshotIndex != 0);
        return _snapshots.GetReceivers(leader).FindAll(awaited.Contains);
    }

    /// <summary>Returns whether the core cannot write until one of its voters has been promoted again.</summary>
    /// <remarks>A core that has too few votes left to elect a leader may still commit with one that it has.</remarks>
    public bool NeedsLostVote(List<Machine> outside)
    {
        if (world.Leader is { } leader && !outside.Contains(leader))
        {
            return GetAwaitedFollowers(leader, outside, peer => HasLostVote(world.GetMachine(peer.Id))).Count > 0;
        }

        var core = world.Members.Except(outside).ToList();
        return core.Exists(HasLostVote) && !world.Oracle.CommittedConfig.IsElectionQuorum(
            name => core.Exists(machine => machine.Name == name && !HasLostVote(machine)));
    }

    /// <summary>Requires the core to finish any change in progress, and to remove the other nodes.</summary>
    /// <param name="outside">The members that are not in the core. They crash.</param>
    public void RemoveAsLost(List<Machine> outside)
    {
        if (!outside.Exists(world.IsMember))
        {
            return;
        }

        world.Trace("The nodes outside the core are lost, and the operator removes them");
        outside.ForEach(machine => machine.Crash());
        world.Network.Heal();
        for (var elapsed = TimeSpan.Zero; outside.Find(world.IsMember) is { } lost; elapsed += PollInterval)
        {
            if (elapsed >= Timeout)
            {
                world.Oracle.Fail($"Availability: {DescribeCore(outside)} are a healthy quorum, but cannot remove "
                    + $"{lost.Name} from {world.Oracle.CommittedConfig}.");
            }

            if (HasCoreLostStore(outside))
            {
                world.Trace("The core has lost a store, so the other nodes return until it has recovered");
                world.Count("removal waits for the core");
                Simulation.HealAndConverge(world);
                outside.ForEach(machine => machine.Crash());
            }
            else if (world.Leader is { } leader && !TryLowerUnreachableWriteQuorum(leader))
            {
                leader.Post(replica => world.RemoveMember(replica, lost));
            }

            world.Time.RunUntil(world.Time.Now + PollInterval);
        }

        world.Count("lost nodes removed");
    }

    /// <summary>
    /// A stray row can have reached the core unnoticed, in a snapshot. Once that node is outvoted, the core is no
    /// healthy quorum until the node has been rebuilt and promoted (Rules 11 and 20).
    /// </summary>
    public bool HasCoreLostStore(List<Machine> outside) =>
        world.Members.Except(outside).Any(machine => machine.StoreProblem is not null || HasLostVote(machine));

    /// <summary>
    /// An operator lowers a write quorum that no election quorum can meet to the highest that one can, which is the
    /// default: 3 for six nodes.
    /// </summary>
    public bool TryLowerUnreachableWriteQuorum(Machine leader)
    {
        var maxWriteQuorum = Math.Max(1, world.Oracle.CommittedConfig.NewHalf.Length / 2);
        if (leader.Replica!.Raft.LatestSettings!.WriteQuorum <= maxWriteQuorum)
        {
            return false;
        }

        leader.ChangeSettings(settings => settings with { WriteQuorum = maxWriteQuorum, IsWriteQuorumDefault = false });
        return true;
    }

    // Returns the core's voters that are behind, if the others are too few: for W in all, or for S in their half.
    private static List<Peer> GetAwaitedFollowers(Machine leader, List<Machine> outside, Func<Peer, bool> isBehind)
    {
        var raft = leader.Replica!.Raft;
        var config = new ExpectedConfig(raft.Members);
        var followers = raft.Peers
            .Where(peer => config.IsVoter(peer.Id) && !outside.Exists(machine => machine.Name == peer.Id))
            .ToLookup(isBehind);
        var ready = followers[false].Select(peer => peer.Id).ToList();

        // A leader outside the core is excused only if one of the ready nodes would have to wait in its place.
        var isOutside = outside.Contains(leader);
        var writeQuorum = Math.Max(raft.Settings?.WriteQuorum ?? 0, raft.LatestSettings!.WriteQuorum);
        var isBelowWriteQuorum = ready.Count - (isOutside ? 1 : 0) < writeQuorum;
        var shortHalves = Array.FindAll(config.Halves, half => isBelowWriteQuorum
            || half.Count(name => ready.Contains(name) || (name == leader.Name && !isOutside))
                <= ExpectedConfig.GetTolerance(half.Length));
        return [.. followers[true].Where(peer => Array.Exists(shortHalves, half => half.Contains(peer.Id)))];
    }

    private static bool CanVote(Machine machine) =>
        machine is { HasIntactStore: true, StoreProblem: null, Replica.Raft.State.BelongsToCluster: true }
        && !machine.MayGetRebuildGrant;

    private bool HasLostVote(Machine machine) =>
        machine.IsAwaitingPromotion && world.Oracle.CommittedConfig.IsVoter(machine.Name);

    // A change that is in progress goes on, so the core must be a quorum in every configuration that it can lead to.
    private bool CanDoWithout(List<Machine> machines) => world.Oracle.PossibleConfigs
        .All(config => config.CanDoWithout(name => machines.Contains(world.GetMachine(name))));

    private bool WaitForIntactQuorum()
    {
        var deadline = world.Time.Now + Timeout;
        while (!CanDoWithout(world.Members.FindAll(machine => !CanVote(machine))) && world.Time.Now < deadline)
        {
            world.Time.RunUntil(world.Time.Now + PollInterval);
        }

        return world.Time.Now < deadline;
    }

    // It is harder for the core if it has to replace the leader, so the leader is outside more often than not.
    private List<Machine> PickOutsideNodes(Random random)
    {
        var machines = world.Members.ToArray();
        random.Shuffle(machines);
        var leader = random.OneIn(2) ? world.Leader : null;
        var outside = new List<Machine>();
        foreach (var machine in machines.OrderBy(CanVote).ThenBy(machine => machine != leader))
        {
            if (CanDoWithout([.. outside, machine]))
            {
                outside.Add(machine);
            }
        }

        return outside;
    }

    private string InjectPermanentFault(FaultContext fault, Machine machine)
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
                Flap(fault, () => _cutOffSince.Add(name, world.Time.Now), () => EndCutOff(machine));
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

    private void EndCutOff(Machine machine)
    {
        _cutOffSince.Remove(machine.Name, out var since);
        _gap.OnReturn(machine, absence: world.Time.Now - since);
    }

    private bool IsLinkUp(string from, string to) =>
        !_deadLinks.Contains((from, to)) && !_cutOffSince.ContainsKey(from) && !_cutOffSince.ContainsKey(to);

    // Whether a duplicate would make its receiver believe in a node, a link or a leader that is gone.
    private bool HidesLoss(Machine sender, Machine receiver, Message message)
    {
        var isFromFormerLeader = !sender.IsLeader
            && message is AppendEntries or KvStore.Raft.Probe or InstallSnapshot { RequesterPosition: null }
            && message.Term >= receiver.Replica?.Raft.Term;
        var isLinkUp = IsLinkUp(sender.Name, receiver.Name) && IsLinkUp(receiver.Name, sender.Name);
        return isFromFormerLeader || !sender.IsRunning || sender.IsPaused || !isLinkUp;
    }

    // Each snapshot that is installed changes the last index.
    private bool TryAllowSnapshot(Peer receiver)
    {
        _snapshotsSinceSuccess.Add((receiver.Id, world.GetMachine(receiver.Id).Replica?.Raft.LastIndex));
        return _snapshotsSinceSuccess.Count(snapshot => snapshot.Receiver == receiver.Id) <= MaxSnapshotsPerNode;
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

    private string DescribeCore(List<Machine> outside) =>
        string.Join(", ", world.Members.Except(outside).Select(machine => machine.Name));

    // The other clients may be waiting for a node outside the core.
    private void Probe(Machine leader)
    {
        TryLowerUnreachableWriteQuorum(leader);
        _probeCount++;
        var command = new SimulatedCommand(_probeCount, [(ProbeKey, KeyOperation.Put)]) { RequiresCommit = true };
        var knowledge = world.Oracle.CaptureClientKnowledge(command.Keys);
        leader.Propose(
            command.ToPendingCommand(), result => world.Oracle.OnWriteResult(leader, command, knowledge, result));
    }
}
