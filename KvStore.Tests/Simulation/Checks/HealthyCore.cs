namespace KvStore.Tests.Simulation;

/// <summary>The premise of Availability: a connected election quorum with healthy disks.</summary>
/// <param name="outside">The members that are not in the core.</param>
internal sealed class HealthyCore(World world, List<Machine> outside)
{
    private static readonly TimeSpan MaxWaitForStores = TimeSpan.FromSeconds(120);

    public List<Machine> Outside => outside;

    public List<Machine> Nodes => [.. world.Members.Except(outside)];

    /// <summary>
    /// A stray row can have reached the core unnoticed, in a snapshot. Once that node is outvoted, the core is no
    /// healthy quorum until the node has been rebuilt and promoted (Rules 11 and 20).
    /// </summary>
    public bool HasLostStore => Nodes.Exists(machine => machine.StoreProblem is not null || HasLostVote(machine.Name));

    /// <summary>Whether the core cannot write until one of its voters has been promoted again.</summary>
    /// <remarks>A core that has too few votes left to elect a leader may still commit with one that it has.</remarks>
    public bool NeedsLostVote => Nodes.Exists(machine => HasLostVote(machine.Name)
        && (world.Leader is { } leader && !outside.Contains(leader)
            ? Awaits(machine.Name, isBehind: _ => false)
            : !world.Oracle.CommittedConfig.IsElectionQuorum(name => Contains(name) && !HasLostVote(name))));

    /// <summary>Picks the smallest core, once enough stores are intact.</summary>
    /// <returns>Null if they stay harmed, which the convergence check reports, or if no node can be left out.</returns>
    public static HealthyCore? Pick(World world, Random random)
    {
        var deadline = world.Time.Now + MaxWaitForStores;
        while (!CanDoWithout(world.Members.FindAll(machine => !CanVote(machine))))
        {
            world.Time.RunUntil(world.Time.Now + LivenessCheck.PollInterval);
            if (world.Time.Now >= deadline)
            {
                return null;
            }
        }

        // It is harder for the core if it has to replace the leader, so the leader is outside more often than not.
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

        return outside.Count > 0 ? new HealthyCore(world, outside) : null;

        // A change that is in progress goes on, so the core must be a quorum in every configuration that can follow.
        bool CanDoWithout(List<Machine> left) => world.Oracle.PossibleConfigs
            .All(config => config.CanDoWithout(name => left.Contains(world.GetMachine(name))));
    }

    /// <summary>Returns whether a voter that is behind is needed, because the others are too few for W or S.</summary>
    /// <param name="isBehind">Selects the voters that cannot help, besides those that have lost their votes.</param>
    public bool Awaits(string name, Predicate<string> isBehind)
    {
        var raft = world.Leader!.Replica!.Raft;
        var config = new ExpectedConfig(raft.Members);

        // One of the ready nodes leads, or could in place of a leader outside the core.
        var ready = Nodes.ConvertAll(machine => machine.Name)
            .FindAll(node => config.IsVoter(node) && !HasLostVote(node) && !isBehind(node));
        var writeQuorum = Math.Max(raft.Settings?.WriteQuorum ?? 0, raft.LatestSettings!.WriteQuorum);
        return Contains(name) && config.Halves.Any(half => half.Contains(name)
            && (ready.Count <= writeQuorum || half.Count(ready.Contains) <= ExpectedConfig.GetTolerance(half.Length)));
    }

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

    /// <inheritdoc />
    public override string ToString() => string.Join(", ", Nodes.Select(machine => machine.Name));

    private static bool CanVote(Machine machine) =>
        machine is { HasIntactStore: true, StoreProblem: null, Replica.Raft.State.BelongsToCluster: true }
        && !machine.MayGetRebuildGrant;

    private bool Contains(string name) => Nodes.Contains(world.GetMachine(name));

    private bool HasLostVote(string name) =>
        world.GetMachine(name).IsAwaitingPromotion && world.Oracle.CommittedConfig.IsVoter(name);
}
